//! Which requests the examples serve. Each request is passed to the router, without a socket.

#[path = "../../examples/common/access.rs"]
mod access;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use axum::routing::{any, get};
use tonic::codegen::Service;

use access::Access;

const LOCAL: &str = "127.0.0.1:8001";

/// Whether a server serves a request such as `POST /kv`.
async fn serves(admin_routes: bool, line: &str, headers: &[(&str, &str)]) -> bool {
    let public = Router::new().route("/", get(async || ())).route("/kv", any(async || ()));
    let admin = Router::new().route("/backup", any(async || ()));
    let mut routes = Access { admin_routes }.routes(public, admin);

    let (method, path) = line.split_once(' ').unwrap();
    let request = Request::builder().method(method).uri(path);
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let status = routes.call(request.body(Body::empty()).unwrap()).await.unwrap().status();
    assert!([200, 403].contains(&status.as_u16()), "{status}");
    status.is_success()
}

#[simulated]
async fn admin_routes_need_their_flag_also_on_loopback() {
    let headers = [("host", LOCAL)];
    assert!(!serves(false, "GET /backup", &headers).await);
    assert!(serves(true, "GET /backup", &headers).await);
    assert!(serves(false, "POST /kv", &headers).await);
}

#[simulated]
async fn another_site_reaches_only_the_status_page() {
    for (header, is_own) in [
        (("sec-fetch-site", "same-origin"), true),
        (("sec-fetch-site", "none"), true),
        (("sec-fetch-site", "same-site"), false),
        (("sec-fetch-site", "cross-site"), false),
        (("origin", "http://127.0.0.1:8001"), true),
        (("origin", "http://page.test"), false),
        (("origin", "null"), false),
    ] {
        let headers = [("host", LOCAL), header];
        for line in ["POST /kv", "GET /kv", "GET /backup", "PUT /backup"] {
            assert_eq!(serves(true, line, &headers).await, is_own, "{line} {header:?}");
        }
        assert!(serves(true, "GET /", &headers).await);
    }
}
