#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::Parser;

use super::*;

const BASE: &str = "id = 3\nraft_addr = 'kv-{ordinal}:500{id}'\n";

/// Reads a file named `conf`, variables without their prefix, and flags.
fn load(file: &[u8], variables: &str, flags: &str) -> Result<Settings, SettingsError> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("conf");
    std::fs::write(&path, file).unwrap();
    let mut all = vec![(OsString::from("RAFTLINE_NODE_CONFIG"), path.into_os_string())];
    for (name, value) in variables.split(' ').filter_map(|pair| pair.split_once('=')) {
        all.push((format!("{PREFIX}{name}").into(), value.into()));
    }
    let flags = Flags::try_parse_from(["kv"].into_iter().chain(flags.split_whitespace())).unwrap();
    flags.resolve(flags.sources(all)?)
}

#[test]
fn flags_override_variables_which_override_the_file() {
    let file = format!(
        "{BASE}client_addr = 'kv:600{{id}}'\ndata_dir = 'a'\nseed = 1\nchecks.scrub_every = 'never'"
    );
    let variables = "ID=4 DATA_DIR={id} PEERS=a:1,b:2 REJOIN=true\r CHECKS__REPLY_FORMAT=2";
    let settings = load(file.as_bytes(), variables, "--id 5 --compare-every never").unwrap();
    assert_eq!(settings.raft_addr, "kv-4:5005");
    assert_eq!(settings.client_addr.as_deref(), Some("kv:6005"));
    assert_eq!(settings.peers, ["a:1", "b:2"]);
    assert_eq!(settings.config.data_dir, Some("5".into()));
    assert_eq!((settings.config.seed, settings.config.rejoin), (Some(1), true));
    let checks = Checks::default().scrub_every(None).compare_every(None).reply_format(2);
    assert_eq!(settings.checks, checks);
}

#[test]
fn the_checks_of_the_operator_and_of_the_program_are_combined() {
    let file = format!("{BASE}checks.scrub_every = 'never'");
    let settings = load(file.as_bytes(), "", "--isolate-minority").unwrap();
    let both = Checks::default().scrub_every(None).isolate_minority(true).reply_format(2);
    assert_eq!(settings.checks_over(Checks::default().reply_format(2)), (both, vec![]));
    assert_eq!(settings.checks_over(both), (both, vec![]));
    assert_eq!(settings.checks_over(Checks::default()), (settings.checks, vec![]));
}

#[test]
fn a_written_check_replaces_that_of_the_program_even_if_it_is_the_default() {
    let variables = "CHECKS__ISOLATE_MINORITY=true CHECKS__REPLY_FORMAT=0";
    let settings = load(BASE.as_bytes(), variables, "").unwrap();
    let of_program = Checks::default().isolate_minority(false).reply_format(2);
    let replaced = vec!["isolate_minority", "reply_format"];
    let written = Checks::default().isolate_minority(true);
    assert_eq!(settings.checks_over(of_program), (written, replaced));
}

#[test]
fn a_written_log_level_counts_as_set_even_if_it_is_the_default() {
    let is_set =
        |variables, flags| load(BASE.as_bytes(), variables, flags).unwrap().has_log_level();
    assert!(is_set("LOG_LEVEL=info", "") && is_set("", "--log-level info"));
    assert!(!is_set("", ""));
}

#[test]
fn the_settings_of_the_server_are_read() {
    let variables = "HTTP_MAX_CONNECTIONS=7 HTTP_HEADER_TIMEOUT=1m STOP_DELAY=5s DRAIN_TIMEOUT=9s";
    let settings = load(BASE.as_bytes(), variables, "").unwrap();
    assert_eq!(settings.http_max_connections, NonZeroUsize::new(7));
    let times = [settings.http_header_timeout, settings.stop_delay, settings.drain_timeout];
    assert_eq!(times, [60, 5, 9].map(Duration::from_secs));
}

#[test]
fn a_wrong_setting_is_named_with_its_source() {
    for (line, variables, flags, expected) in [
        ("http_adr = 'a:1'", "", "", "conf: http_adr: unknown setting; expected one of id,"),
        ("tls.crt = 'a'", "TLS__CA=b", "", "conf: tls.crt: unknown setting"),
        ("heartbeat = 'soon'", "", "", "conf: heartbeat: invalid duration"),
        ("archive_keep = 'never'", "", "", "conf: archive_keep: invalid duration"),
        ("id_from_host_name = true", "", "", "conf: id: id_from_host_name is set too"),
        ("http_addr = 'a:1'", "", "--ops-addr a:1", "--ops-addr: ops_addr: raft_addr, http_addr"),
        ("client_addr = '6000'", "", "", "conf: client_addr: \"6000\" is not"),
        ("", "CLIENT_ADDR=kv-2:5003", "", "RAFTLINE_NODE_CLIENT_ADDR: client_addr: raft_addr,"),
        ("http_max_connections = 0", "", "", "conf: http_max_connections: invalid value"),
        ("http_header_timeout = '30ms'", "", "", "conf: http_header_timeout: must be at least"),
        ("seed: 1", "", "", "at line 3"),
        ("", "TSL__CA=a", "", "RAFTLINE_NODE_TSL__CA: tsl: unknown setting"),
        ("", "SKIP_APPLY=1,x", "", "RAFTLINE_NODE_SKIP_APPLY: skip_apply[1]: invalid type"),
        ("", "TLS__SECRET=", "", "RAFTLINE_NODE_TLS__SECRET: the value is empty"),
        ("heartbeat = '50ms'", "HEARTBEAT=0", "", "RAFTLINE_NODE_HEARTBEAT: heartbeat: must be"),
        ("", "TLS__SECRET_FILE=none", "", "SECRET_FILE: tls.secret_file: cannot read \"none\""),
        ("https_key = '-----BEGIN A'", "", "", "conf: https_key: give the path"),
        ("", "ID=1", "--id 0", "--id: id: invalid value"),
        ("", "", "--ops-addr 9000", "--ops-addr: ops_addr: \"9000\" is not"),
    ] {
        let error = load(format!("{BASE}{line}").as_bytes(), variables, flags).unwrap_err();
        assert!(error.0.contains(expected), "{error}");
    }
}

#[test]
fn a_probable_mistake_is_refused() {
    for (line, variables, flags, expected) in [
        ("drain_timeout = 20", "", "", "conf: drain_timeout: 20 has no unit"),
        ("archive_keep = 604800", "", "", "archive_keep: 604800 has no unit"),
        ("heartbeat = 50", "", "", "heartbeat: 50 has no unit: write \"50ms\""),
        ("disk_reserve = 512", "", "", "disk_reserve: 512 has no unit: write \"512B\""),
        ("stop_delay = '5s'", "STOP_DELAY=5", "", "RAFTLINE_NODE_STOP_DELAY: stop_delay: 5 has"),
        ("", "", "--compare-every 3600", "--compare-every: checks.compare_every: 3600 has"),
        ("", "DATA_DIR=\"data\"", "", "RAFTLINE_NODE_DATA_DIR: data_dir: \"\\\"data\\\"\" is"),
        ("data_dir = '~/data'", "", "", "only a shell expands"),
        ("", "", "--data-dir $STATE_DIRECTORY", "only a shell expands"),
    ] {
        let error = load(format!("{BASE}{line}").as_bytes(), variables, flags).unwrap_err();
        assert!(error.0.contains(expected), "{error}");
    }
    let meant =
        "stop_delay = 0\ndisk_reserve = 1024\narchive_keep = '7d'\ndata_dir = \"it's {id}\"";
    let file = format!("{BASE}{meant}");
    let settings = load(file.as_bytes(), "DRAIN_TIMEOUT=20ms", "--compare-every never").unwrap();
    assert_eq!(settings.data_dir_warning(), None);
}

#[test]
fn a_mistyped_data_dir_is_used_only_if_it_has_data() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("data'");
    let file = format!("{BASE}data_dir = {:?}", dir.to_str().unwrap());
    std::fs::create_dir(&dir).unwrap();
    assert!(load(file.as_bytes(), "", "").unwrap_err().0.contains("it has quotes"));

    std::fs::write(dir.join("identity"), "").unwrap();
    let warning = load(file.as_bytes(), "", "").unwrap().data_dir_warning().unwrap();
    assert!(warning.contains(&format!("read as {}", dir.display())), "{warning}");
}

#[test]
fn a_secret_and_its_file_override_each_other() {
    let file = format!("{BASE}tls.secret_file = 'a'");
    let variable = format!("TLS__SECRET={}", Secret::generate().unwrap().expose());
    let tls = |flags: &str| load(file.as_bytes(), &variable, flags).unwrap().config.tls.unwrap();
    assert!(tls("").secret_file.is_none());
    assert!(tls("--secret-file Cargo.toml").secret.is_none());
}

#[test]
fn peers_are_still_asked_if_flags_name_others() {
    let settings = load(BASE.as_bytes(), "PEERS=a:1", "--peer b:1").unwrap();
    assert_eq!(settings.peers, ["b:1"]);
    assert_eq!(settings.config.peers, ["a:1"]);
}

#[test]
fn malformed_addresses_are_left_to_the_node() {
    let file = format!("{BASE}peers = [' ', 'a']\nadvertise_addr = 'b'");
    load(file.as_bytes(), "", "--peer= --peer c").unwrap();
}

#[test]
fn data_under_the_literal_name_is_used_unless_the_expanded_directory_exists() {
    let root = tempfile::tempdir().unwrap();
    let literal = root.path().join("data-{id}");
    let expanded = root.path().join("data-3");
    let file = format!("{BASE}data_dir = '{}'", literal.display());
    let chosen = || load(file.as_bytes(), "", "").unwrap().config.data_dir.unwrap();
    std::fs::create_dir(&literal).unwrap();
    assert_eq!(chosen(), expanded);
    std::fs::write(literal.join("identity"), "").unwrap();
    assert_eq!(chosen(), literal);
    std::fs::create_dir(&expanded).unwrap();
    assert_eq!(chosen(), expanded);
}

#[test]
fn no_error_shows_a_secret() {
    let secret = Secret::generate().unwrap().expose();
    for line in [format!("tls = '{secret}'"), format!("tls.secret = {secret}")] {
        let error = load(format!("{BASE}{line}").as_bytes(), "", "").unwrap_err();
        assert!(!error.0.contains(&secret), "{error}");
    }
}

#[test]
fn a_file_is_read_in_each_encoding_or_refused_with_the_cause() {
    let json = "{\"id\": 1,\n\"raft_addr\": \"a:1\", \"data_dir\": \"ä\"}\n";
    for clean in [json.to_owned(), format!("{BASE}data_dir = 'ä'\n")] {
        let windows = format!("\u{feff}{}", clean.replace('\n', "\r\n"));
        for text in [windows, clean.replace('\n', "\r"), clean] {
            let marked = format!("\u{feff}{text}");
            let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
            for bytes in
                [text.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
            {
                assert_eq!(load(&bytes, "", "").unwrap().config.data_dir, Some("ä".into()));
            }
        }
    }
    let large = vec![b' '; 2 << 20];
    for (bytes, expected) in [
        (&large[..], "larger than 1 MiB"),
        (b"{\"seed\": 1,}", "trailing commas"),
        (b"{\"seed\": 1, \"seed\": 2}", "seed is set twice"),
        (b"data_dir = '\xe4'", "neither UTF-8"),
        (b"i\0d\0=\x001\0", "with a byte order mark"),
        (b"\n", "is empty"),
    ] {
        let error = load(bytes, "", "").unwrap_err();
        assert!(error.0.contains(expected), "{error}");
    }
}

#[test]
fn a_program_adds_its_own_flags_and_settings() {
    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        node: Flags,
        #[arg(long)]
        loud: bool,
    }

    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("conf");
    std::fs::write(&path, format!("{BASE}app.7 = '/users/{{id}}'")).unwrap();
    let cli = Cli::try_parse_from(["kv", "--loud", "--config", path.to_str().unwrap()]).unwrap();
    assert!(cli.loud);
    let (_, app) = cli.node.settings_with::<BTreeMap<u8, String>>().unwrap();
    assert_eq!(app[&7], "/users/{id}");
    assert!(cli.node.settings().unwrap_err().0.contains("app: unknown setting"));
}

#[test]
fn only_the_variables_of_a_kubernetes_service_are_ignored() {
    let links = "PORT=tcp://a:1 PORT_1_TCP_ADDR=a SERVICE_HOST=a 2_SERVICE_PORT_RAFT=1";
    load(BASE.as_bytes(), links, "").unwrap();
    for variable in ["HTTP_PORT=80", "APP__SERVICE_HOST=a"] {
        let error = load(BASE.as_bytes(), variable, "").unwrap_err();
        assert!(error.0.contains("unknown setting"), "{error}");
    }
}

#[test]
fn ordinals_count_from_0_and_ids_from_1() {
    for (host, id) in [("kv-0", 1), ("kv-12", 13), ("a-2-b-1.a.default.svc", 2)] {
        assert_eq!(id_of_host(host).unwrap(), id);
    }
    for host in ["", "kv", "kv-", "kv0", "kv-one", "kv-18446744073709551615", "kv.a-1"] {
        assert!(id_of_host(host).is_err(), "{host}");
    }
}
