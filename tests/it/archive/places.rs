//! Places and times as people type them, and directories as operators prepare them.

use std::time::UNIX_EPOCH;

use super::*;

#[test]
fn a_time_with_one_meaning_is_understood() {
    let exact = [
        "2024-02-29T12:34:56.78Z",
        "2024-02-29t18:04:56,780999999+05:30",
        "2024-02-29 04:34:56.78-08",
        "2024-03-01 01:34:56.780 +1300\r\n",
        "2024-02-29 12:34:56.780 +0000 UTC",
        "2024-02-29 13:34:56.780 +0100 CET",
        "1709210096.780",
        "@1709210096780",
    ];
    let to_the_minute = [
        "2024-02-29 12:34 GMT",
        "\"2024-02-29T11:34−01:00\"",
        "2024/2/29 12:34 (UTC)",
        "20240229T123400Z",
        "Thu Feb 29 12:34:00 UTC 2024",
        "Thu Feb 29 12:34:00 PM UTC 2024",
        "Thu Feb 29 12:34:00 AM -12 2024",
        "Fri Mar  1 01:34:00 2024 +1300",
        "Thu, 29 Feb 2024 12:34:00 GMT",
        "Thu 2024-02-29 12:34:00 UTC",
        "Thu Feb 29 2024 13:34:00 GMT+0100 (Central European Standard Time)",
        "February 29th, 2024 at 1:34\u{202f}PM (UTC+01:00)",
        "[29/Feb/2024:12:34:00 +0000]",
        "@1709210040",
    ];
    for (texts, millis) in
        [(&exact[..], 1_709_210_096_780), (&to_the_minute[..], 1_709_210_040_000)]
    {
        let point = Point::Time(UNIX_EPOCH + Duration::from_millis(millis));
        for text in texts {
            assert_eq!(text.parse::<Point>().unwrap(), point, "{text}");
        }
    }
    assert_eq!(exact[0].parse::<Point>().unwrap().to_string(), "2024-02-29T12:34:56.780Z");
    assert_eq!("1709210040".parse::<Point>().unwrap(), Point::Index(1_709_210_040));
}

#[test]
fn any_other_time_is_refused_with_the_cause() {
    for (text, cause) in [
        ("2024-02-29T12:34:56", "no time zone"),
        ("Thu Feb 29 12:34:00 CST 2024", "several meanings"),
        ("2024-02-29 12:34 GMT+1", "several meanings"),
        ("2024-02-29 12:34 +0100 UTC", "several meanings"),
        ("2024-02-29 1:34 +0100 PM", "several meanings"),
        ("Fri Feb 29 12:34:00 UTC 2024", "weekday"),
        ("01/02/2024 12:34 UTC", "real date"),
        ("24-02-01 12:34 UTC", "real date"),
        ("Feb 29 12:34:00 UTC", "real date"),
        ("2100-02-29T00:00:00Z", "real date"),
        ("2024-01-00T00:00:00Z", "real date"),
        ("2024-01-01T24:00:00Z", "no point"),
        ("2024-01-01 13:00 AM UTC", "no point"),
    ] {
        assert_fails(text.parse::<Point>(), cause);
    }
    let ages = ["ago", "-5m ago", "5m", "5 ago", "5ä ago", "1 month ago", "half an hour ago"];
    for text in ages.into_iter().chain(["", "14.05", "4,711", "2024-02-29", "1,5h ago"]) {
        assert_fails(text.parse::<Point>(), "no point");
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
