//! The unit, the compose file and the Kubernetes manifests fit the program of docs/production.md.
//! `examples/kv/statefulset.sh` also runs the manifests on real processes.

use std::path::Path;
use std::time::Duration;

use clap::Parser;
use raftline::service::{Flags, Settings};

const MANIFEST: &str = "examples/production/counter.yaml";
const SECRET: &str = "/etc/counter/secret";
const CONFIG: &str = "/etc/counter/counter.toml";
/// What the manual allows for a stop, beyond `stop_delay` and `drain_timeout`.
const HAND_OVER: Duration = Duration::from_secs(15);

fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    std::fs::read_to_string(path).unwrap().replace("\r\n", "\n")
}

/// A file without its opening comment.
fn body(path: &str) -> String {
    read(path).split_once("\n\n").unwrap().1.to_owned()
}

/// The last code block of the page in this language.
fn block(language: &str) -> String {
    let page = read("docs/production.md");
    between(&page, &format!("```{language}\n"), "```").pop().unwrap().to_owned()
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Vec<&'a str> {
    text.split(start).skip(1).map(|rest| rest.split_once(end).unwrap().0).collect()
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is missing from:\n{text}");
}

fn port(addr: Option<&String>) -> &str {
    addr.unwrap().strip_prefix("0.0.0.0:").unwrap()
}

/// Reads the settings as the program does, with `file` in place of [`CONFIG`], and checks what all
/// deployments have in common.
fn checked_settings(command: &str, file: &str, grace_seconds: &str) -> Settings {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().to_str().unwrap().replace('\\', "/");
    let moved = |text: &str| text.replace("/etc/counter", &root).replace("/mnt", &root);
    std::fs::write(moved(CONFIG), moved(file)).unwrap();
    std::fs::write(moved(SECRET), "").unwrap();
    let flags = Flags::try_parse_from(command.split(' ').map(moved)).unwrap();
    let settings = flags.settings().unwrap();

    let tls = settings.config.tls.as_ref().unwrap();
    assert_eq!(tls.secret_file.as_deref(), Some(Path::new(&moved(SECRET))));
    assert!(!tls.allow_plain && !settings.config.admin_without_tls);

    let advertised = settings.config.advertise_addr.as_ref().unwrap();
    assert_eq!(advertised, &settings.peers[settings.id as usize - 1]);
    assert_has(advertised, &format!(":{}", port(Some(&settings.raft_addr))));

    let grace = Duration::from_secs(grace_seconds.parse().unwrap());
    assert!(!settings.stop_delay.is_zero());
    assert!(settings.stop_delay + settings.drain_timeout + HAND_OVER <= grace);
    settings
}

fn data_dir(settings: &Settings) -> &str {
    settings.config.data_dir.as_ref().unwrap().to_str().unwrap()
}

#[test]
fn the_example_is_the_program_of_the_page_and_has_no_administrative_route() {
    let program = block("rust,no_run");
    assert_eq!(program, body("examples/production/main.rs"));
    assert_eq!(between(&program, ".route(\"", "\""), ["/add/{step}", "/total"]);
    assert!(!program.contains("routes(") && !program.contains("mailbox()"));
    assert_has(&program, "config.program_version = ");
}

#[test]
fn the_unit_and_the_load_balancers_fit_the_program() {
    let (unit, file) = (block("ini"), block("toml"));
    let value = |key: &str| between(&unit, key, "\n")[0];
    // A node must boot while the server of the archive is down, and not write to the bare mount point.
    assert!(!unit.contains("Requires"));
    let mount: Vec<_> = block("fstab").split_whitespace().map(str::to_owned).collect();
    assert_has(&file, &format!("archive = \"{}\"", mount[1]));
    assert_eq!(mount[3], "x-systemd.automount,nofail");
    for id in ["1", "2", "3"] {
        let command = value("ExecStart=").replace("%i", id);
        let settings = checked_settings(&command, &file, value("TimeoutStopSec="));
        assert_eq!(data_dir(&settings), format!("/var/lib/{}", value("StateDirectory=")));
        let api = format!(" counter-{id}:{}", port(settings.http_addr.as_ref()));
        assert_has(&block("nginx"), &format!("{api} max_fails=0;"));
        assert_has(&block("haproxy"), &api);
        assert_has(&block("haproxy"), &format!("check port {}", port(settings.ops_addr.as_ref())));
    }
}

#[test]
fn the_compose_file_fits_the_program_and_its_image() {
    let (compose, image) = (block("yaml"), read("examples/production/Containerfile"));
    assert_has(&compose, &format!("RAFTLINE_NODE_CONFIG: {CONFIG}\n"));
    assert_has(&compose, &format!("RAFTCTL_SECRET_FILE: {SECRET}\n"));
    assert_has(&image, "/raftctl /usr/local/bin/");
    let grace = between(&compose, "stop_grace_period: ", "s\n")[0];
    let services: Vec<_> = compose.split("\n  counter-").skip(1).collect();
    assert_eq!(services.len(), 3);
    for service in services {
        let flags = between(service, "command: ", "\n")[0];
        let command = format!("counter --config {CONFIG} {flags}");
        let settings = checked_settings(&command, &block("toml"), grace);
        let id = settings.id;
        assert!(service.starts_with(&format!("{id}:")));
        assert_has(&compose, &format!("RAFTCTL_AT: {}\n", settings.peers.join(",")));
        assert_has(service, &format!("\"data-{id}:{}\"", data_dir(&settings)));
        assert_has(&image, &format!("/empty {}\n", data_dir(&settings)));
        let (api, ops) = (port(settings.http_addr.as_ref()), port(settings.ops_addr.as_ref()));
        assert_has(service, &format!(r#"["127.0.0.1:800{id}:{api}", "127.0.0.1:900{id}:{ops}"]"#));
    }
}

#[test]
fn the_manifest_fits_the_program() {
    let manifest = read(MANIFEST);
    // A test can change neither its host name nor its variables, so a flag and a file replace them.
    let flags = between(&manifest, "  - --", "\n").join(" --").replace("id-from-host-name", "id=2");
    let variables = between(&manifest, "  - {name: RAFTLINE_NODE_", "}").join("\n");
    let file = variables.replace(", value:", " =").to_lowercase();
    let grace = between(&manifest, "terminationGracePeriodSeconds: ", "\n")[0];
    let settings = checked_settings(&format!("counter --config {CONFIG} --{flags}"), &file, grace);

    let probes = between(&manifest, "httpGet: {path: ", "}");
    assert_eq!(probes, ["/ready, port: ops", "/status, port: ops", "/status, port: ops"]);
    let startup = between(&manifest, "startupProbe:", "#")[0];
    let number = |key: &str| between(startup, key, "\n")[0].parse::<u32>().unwrap();
    assert!(number("periodSeconds: ") * number("failureThreshold: ") >= 3600);
    assert_eq!(between(&manifest, "targetPort: ", "}"), ["http"]);
    for part in [
        format!("name: http, containerPort: {}}}", port(settings.http_addr.as_ref())),
        format!("name: ops, containerPort: {}}}", port(settings.ops_addr.as_ref())),
        format!("name: data, mountPath: {}}}", data_dir(&settings)),
        format!("name: secret, mountPath: {},", SECRET.strip_suffix("/secret").unwrap()),
        format!("RAFTCTL_AT, value: \"{}\"", settings.peers.join(",")),
        format!("RAFTCTL_SECRET_FILE, value: \"{SECRET}\""),
    ] {
        assert_has(&manifest, &part);
    }
}

#[test]
fn the_manifest_of_kv_is_the_same_and_turns_its_administrative_routes_off() {
    let kv = body("examples/kv/kubernetes/kv.yaml").replace("kv", "counter");
    let (before, after) = kv.split_once("            - --no-admin-routes\n").unwrap();
    assert_eq!([before, after].concat(), body(MANIFEST));
    assert_has(&read("examples/kv/Containerfile"), "/raftctl /usr/local/bin/");
}
