//! A restore of all groups leaves out no live group unasked (R87).
#![cfg(unix)]

use super::*;

async fn write(kind: &Kind<Words>, name: &str, word: &str) {
    kind.open(name).await.unwrap().propose(word.into()).await.unwrap();
}

async fn read_all(kind: &Kind<Words>) -> Vec<String> {
    let mut words = Vec::new();
    for name in kind.list().await.unwrap() {
        words.push(kind.open(&name).await.unwrap().query(()).await.unwrap());
    }
    words
}

/// A node whose groups `old` and `young` have the words `good` and `bad`, and a point between those
/// words that precedes the first base of `young`.
async fn spoilt(site: &Site) -> (Mailbox, Kind<Words>, Point) {
    fs::create_dir(site.path("mount")).unwrap();
    site.mount("mount");
    let (node, kind) = site.groups("1");
    kind.open("old").await.unwrap();
    flush(&node).await;

    site.mount("/dev/null");
    write(&kind, "young", "good").await;
    pause().await;
    write(&kind, "old", "good").await;
    pause().await;
    site.mount("mount");
    flush(&node).await;
    let good = node.history().group("words/old").commands(Point::Latest, 1).await.unwrap();

    write(&kind, "old", "bad").await;
    write(&kind, "young", "bad").await;
    flush(&node).await;
    (node, kind, Point::Time(good[0].time))
}

#[simulated]
async fn r87_a_live_group_without_the_point_is_left_out_only_on_request() {
    let site = Site::new();
    let (node, kind, point) = spoilt(&site).await;

    let refusal = node.history().restore(point).await.unwrap_err();
    assert_contains(refusal, &["words/young", "Nothing was replaced", "--skip-missing"]);
    assert_eq!(read_all(&kind).await, ["good bad", "good bad"]);

    let restored = node.history().skip_missing().restore(point).await.unwrap();
    assert_eq!(restored.left_out, ["words/young"]);
    assert_eq!(read_all(&kind).await, ["good", "good bad"]);
}

#[simulated]
async fn r87_a_lost_cluster_is_restored_although_a_group_lacks_the_point() {
    let site = Site::new();
    let (lost, _, point) = spoilt(&site).await;
    lost.shutdown().await.unwrap();

    let (node, kind) = site.groups("2");
    let restored = node.history().foreign().restore(point).await.unwrap();
    assert_eq!(restored.left_out, ["words/young"]);
    assert_eq!(read_all(&kind).await, ["good"]);
}
