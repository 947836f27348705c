//! Places and times as people type them, and directories as operators prepare them.

use std::time::UNIX_EPOCH;

use super::*;

#[test]
fn a_time_in_rfc_3339_or_a_unix_time_is_understood() {
    let at = |millis| UNIX_EPOCH + Duration::from_millis(millis);
    for text in [
        "2024-02-29T12:34:56.78Z",
        "2024-02-29t18:04:56.780999999+05:30",
        "2024-02-29 04:34:56.78-08:00",
        " 2024-03-01T01:34:56.780+13:00\r\n",
        "1709210096.780",
        "@1709210096.78",
    ] {
        assert_eq!(text.parse::<Point>().unwrap(), Point::Time(at(1_709_210_096_780)), "{text}");
    }
    assert_eq!("@1709210040".parse::<Point>().unwrap(), Point::Time(at(1_709_210_040_000)));

    for (text, point) in [
        ("latest", Point::Latest),
        ("1709210040", Point::Index(1_709_210_040)),
        ("1970-01-01T00:00:00.000Z", Point::Time(at(0))),
        ("2024-02-29T12:34:56.780Z", Point::Time(at(1_709_210_096_780))),
        ("undo@2024-02-29T12:34:00.000Z", Point::Undo(at(1_709_210_040_000))),
    ] {
        assert_eq!(text.parse::<Point>().unwrap(), point);
        assert_eq!(point.to_string(), text);
    }
    assert_eq!(Point::Time(at(300_000_000_000_000)).to_string(), "9999-12-31T23:59:59.999Z");
    let early = UNIX_EPOCH - Duration::from_secs(1);
    assert_eq!(Point::Time(early).to_string(), "1970-01-01T00:00:00.000Z");
}

#[test]
fn any_other_time_is_refused_with_a_right_one() {
    let times = [
        "2024-02-29T12:34:56",
        "2024-02-29T12:34Z",
        "2024-02-29 12:34:56 CST",
        "Thu Feb 29 12:34:00 UTC 2024",
        "01/02/2024 12:34 UTC",
        "2100-02-29T00:00:00Z",
        "2024-01-01T24:00:00Z",
        "1969-12-31T23:59:59Z",
        "2024-02-29",
        "@1709210096780",
        "1709210096.780 +01:00",
        "undo@latest",
    ];
    let ages = ["ago", "-5m ago", "5m", "5 ago", "5ä ago", "5M ago", "an hour ago", "1,5h ago"];
    for text in times.into_iter().chain(ages).chain(["", "14.05", "4,711"]) {
        assert_fails(text.parse::<Point>(), "such as 2027-01-31T14:05:00Z");
    }
}

#[test]
fn a_place_that_only_another_program_understands_is_refused() {
    for (place, cause) in [
        ("~/backups", "shell"),
        ("$HOME/backups", "shell"),
        ("/mnt/${SITE}", "shell"),
        ("file:///~/backups", "shell"),
        ("nas:/export", "mount"),
        ("me@nas:backups", "mount"),
        ("\"/mnt/backups\"", "quotes"),
        ("/mnt/backups\r", "line break"),
        (" /mnt/backups", "spaces"),
        ("file:///mnt/100%", "%25"),
        ("file:///mnt/a%20%+1", "%25"),
        ("file:///mnt/%e4", "%25"),
        ("file:///mnt/a?b", "%3F"),
        ("file://nas/export", "give a directory"),
        ("S3:/bucket", "give a directory"),
        ("gs://bucket", "give a directory"),
        ("", "give a directory"),
    ] {
        assert_fails(Archive::new(place, DAY), cause);
    }
}

async fn start_at(site: &Site, place: &str) -> Running {
    let archive = Archive::new(place, DAY).unwrap().interval(Duration::from_millis(20));
    start::<false>(site.config("1"), archive).await.0
}

#[simulated]
async fn a_unix_time_that_was_read_as_an_index_is_explained() {
    let site = Site::new();
    let (node, _) = site.words("1").await;
    assert_fails(node.history().restore(Point::Index(1_709_210_040)).await, "write @1709210040");
}

#[simulated]
async fn a_file_url_is_decoded_unless_an_archive_has_its_literal_name() {
    let site = Site::new();
    let url = |name| format!("file://{}", site.path(name).display());
    start_at(&site, &url("a%20b")).await.stop().await;
    // Another name, because a write that outlasts the node may create the first folder again.
    fs::rename(site.path("a b"), site.path("c%20d")).unwrap();
    start_at(&site, &url("c%20d")).await.reports("may not be the intended one").await;
    assert!(!site.path("c d").exists());
}

#[simulated]
async fn an_archive_inside_the_data_directory_is_reported() {
    let site = Site::new();
    let node = start_at(&site, site.path("1/backups").to_str().unwrap()).await;
    node.reports("inside the data directory").await;
}

#[cfg(unix)]
#[simulated]
async fn objects_take_the_group_permissions_of_the_prepared_folder() {
    use std::os::unix::fs::PermissionsExt;
    let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
    for (prepared, of_folder, of_file) in
        [(0o775, 0o770, 0o660), (0o755, 0o700, 0o600), (0o1777, 0o700, 0o600)]
    {
        let site = Site::new();
        fs::set_permissions(site.path(""), fs::Permissions::from_mode(prepared)).unwrap();
        site.words("1").await.0.stop().await;
        let base = &site.folder("bases")[0];
        let modes = Vec::from_iter(base.ancestors().take(4).map(mode));
        assert_eq!(modes, [of_file, of_folder, of_folder, of_folder]);
    }
}
