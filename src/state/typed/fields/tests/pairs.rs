//! Pairs of an old and a new type, seeded values of the new ones, and the oracle that judges them.
//!
//! The integration tests include this file too, so it names nothing private. They take only the
//! pairs of `Usual`, which saves the time to compile the others for each kind of node.
//!
//! The values of a pair come from a template in JSON:
//!
//! | template | value |
//! | --- | --- |
//! | `"N"`, `"S"` | a number, a text; often zero or empty |
//! | `["or", a, b]` | `a` or `b` |
//! | `["list", n, a]` | a list of up to `n` items |
//! | `"name?": a` | a field that may be absent |
//! | `"name+": a` | the same for a new field. Half of all values have none, and so only defaults |
//! | `"*": a` | a few entries with any keys |
//! | `"@Name"` | a value of that pair |

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::ops::{Bound, Range};
use std::time::{Duration, SystemTime};

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::ser::{SerializeMap as _, SerializeStruct as _};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use super::{Codec as _, MessagePack, Rng};

/// The oracle: whether a value survives its way through the old type.
pub(crate) fn survives<Old, New>(value: &New) -> bool
where
    Old: Serialize + DeserializeOwned,
    New: Serialize + DeserializeOwned + PartialEq,
{
    let old = MessagePack::decode::<Old>(&MessagePack::encode(value).unwrap());
    let back = old.and_then(|old| MessagePack::decode::<New>(&MessagePack::encode(&old)?));
    back.is_ok_and(|back| back == *value)
}

/// `rounds` values of each pair in a random order, with the name of their pair.
pub(crate) fn values<New: DeserializeOwned>(
    pairs: &[Pair],
    rounds: usize,
    seed: u64,
) -> Vec<(&'static str, New)> {
    let mut dice = Dice { rng: Rng::new(seed), has_new_fields: false };
    let mut values = Vec::new();
    for (name, _) in pairs.iter().cycle().take(rounds * pairs.len()) {
        dice.has_new_fields = dice.rng.one_in(2);
        let json = Value::from_iter([(*name, dice.draw(&format!("@{name}").into()))]);
        // The prefix of format 2 lets the templates have addresses as texts.
        let bytes = [vec![0xc1, 2], MessagePack::encode(&json).unwrap()].concat();
        let value = MessagePack::decode(&bytes).unwrap_or_else(|e| panic!("{json}: {e}"));
        values.insert(dice.rng.below(values.len() as u64 + 1) as usize, (*name, value));
    }
    values
}

struct Dice {
    rng: Rng,
    has_new_fields: bool,
}

impl Dice {
    fn draw(&mut self, template: &Value) -> Value {
        match template {
            Value::String(text) if text == "N" => self.rng.pick(&[0, 0, 1, 3, 700]).into(),
            Value::String(text) if text == "S" => self.rng.pick(&["", "a", "limit"]).into(),
            Value::String(text) if text.starts_with('@') => {
                let pair = USUAL.iter().chain(OTHERS).find(|(name, _)| *name == &text[1..]);
                self.draw(&serde_json::from_str(pair.unwrap().1).expect(text))
            }
            Value::Array(items) => match items.as_slice() {
                [or, choices @ ..] if or == "or" => {
                    let choice = self.rng.below(choices.len() as u64);
                    self.draw(&choices[choice as usize])
                }
                [list, most, item] if list == "list" => {
                    (0..=self.rng.below(most.as_u64().unwrap())).map(|_| self.draw(item)).collect()
                }
                _ => items.iter().map(|item| self.draw(item)).collect(),
            },
            Value::Object(fields) => {
                let mut drawn = serde_json::Map::new();
                for (name, field) in fields {
                    for name in self.keys(name) {
                        drawn.insert(name, self.draw(field));
                    }
                }
                drawn.into()
            }
            _ => template.clone(),
        }
    }

    fn keys(&mut self, name: &str) -> Vec<String> {
        let plain = name.trim_end_matches(['?', '+']);
        let is_absent = name.ends_with('+') && !self.has_new_fields;
        match plain {
            _ if is_absent || (plain != name && self.rng.one_in(3)) => Vec::new(),
            "*" => (0..=self.rng.below(4)).map(|_| format!("k{}", self.rng.below(999))).collect(),
            _ => vec![plain.to_owned()],
        }
    }
}

/// A name and a template.
pub(crate) type Pair = (&'static str, &'static str);

macro_rules! derived {
    ($($item:item)*) => { $(#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)] $item)* }
}

derived! {
    #[derive(Default, Eq, Hash, PartialOrd, Ord)]
    pub(crate) enum Level { #[default] Normal, Urgent }
}

fn three() -> u32 {
    3
}

fn yes() -> bool {
    true
}

fn some_zero() -> Option<u32> {
    Some(0)
}

fn localhost() -> IpAddr {
    [127, 0, 0, 1].into()
}

fn all() -> Bound<u32> {
    Bound::Unbounded
}

fn fast() -> String {
    "fast".to_owned()
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

macro_rules! sparse {
    ($name:ident { $($field:ident)* } $($rest:tt)*) => { derived! { pub(crate) struct $name {
        $(#[serde(default, skip_serializing_if = "Option::is_none")] $field: Option<u32>,)*
        $($rest)*
    } } };
}

/// The types of one program. `cfg($old)` holds in the old one, and `cfg($new)` in the new one.
macro_rules! types { ($old:meta, $new:meta) => {
    sparse! { Row { a b c d e f g h } #[cfg($new)] #[serde(default)] source: Level }
    sparse! { Cells { a b c d e f g h } #[cfg($new)] limit: Option<u32> }
    mod left { use super::*; derived! { pub(crate) struct Options { id: u32, #[serde(default)] tries: u32 } } }
    mod right { use super::*; derived! { pub(crate) struct Options { id: u32, #[cfg($new)] #[serde(default = "three")] tries: u32 } } }

    derived! {
        pub(crate) struct Blank { id: u32, #[cfg($new)] #[serde(default)] count: u32, #[cfg($new)] #[serde(default)] note: String, #[cfg($new)] #[serde(default)] tags: Vec<u32> }
        #[derive(Default, Eq, Hash, PartialOrd, Ord)]
        pub(crate) struct Job { id: u32, #[cfg($new)] #[serde(default)] level: Level }
        pub(crate) struct Quota { id: u32, #[cfg($new)] limit: Option<u32> }
        pub(crate) struct Retry { id: u32, #[cfg($new)] #[serde(default = "three")] tries: u32, #[cfg($new)] #[serde(default = "yes")] notify: bool }
        pub(crate) struct Floor { id: u32, #[cfg($new)] #[serde(default = "some_zero")] floor: Option<u32>, #[cfg($new)] #[serde(default)] pause: Duration }
        pub(crate) struct Omitted { #[cfg($new)] #[serde(skip_serializing_if = "Option::is_none")] limit: Option<u32>, #[serde(default, skip_serializing_if = "is_default")] count: u32 }
        pub(crate) struct Same { id: u32, limit: Option<u32>, #[serde(default = "three")] tries: u32, labels: HashMap<String, u32> }
        pub(crate) struct Required { id: u32, #[cfg($new)] count: u32 }
        pub(crate) enum External { Create { id: u32, level: Level }, Update { id: u32, #[cfg($new)] #[serde(default)] level: Level }, Wrap(Quota), Stop, #[cfg($new)] Purge { id: u32 } }
        #[serde(tag = "op")]
        pub(crate) enum Internal { Create { id: u32, level: Level }, Update { id: u32, #[cfg($new)] #[serde(default)] level: Level }, Open { key: u32, limit: u32 }, Reopen { key: u32, #[cfg($new)] limit: Option<u32> }, Stop }
        #[serde(tag = "op")]
        pub(crate) enum Wrapping { Left(left::Options), Right(right::Options), Job(Job) }
        #[serde(tag = "op", content = "with")]
        pub(crate) enum Adjacent { Create { id: u32, level: Level }, Update { id: u32, #[cfg($new)] #[serde(default)] level: Level }, Labels(BTreeMap<String, u32>), Wrap(Quota), Stop }
        #[serde(untagged)]
        pub(crate) enum Untagged { Id(u32), Name { name: String, #[cfg($new)] limit: Option<u32> }, Range { from: u32, to: u32, #[cfg($new)] #[serde(default)] level: Level } }
        pub(crate) struct Flat<T> { #[serde(default)] key: u32, #[serde(flatten)] rest: T }
        pub(crate) struct Open { id: u32, #[cfg($new)] #[serde(default = "three")] tries: u32, #[serde(flatten)] extra: BTreeMap<String, Value> }
        pub(crate) struct Labelled { job: Job, #[serde(flatten)] labels: BTreeMap<String, String> }
        pub(crate) struct Extended { id: u32, #[cfg($new)] #[serde(flatten)] extra: BTreeMap<String, u32> }
        pub(crate) enum Tuples { Put(BTreeMap<String, u32>, Job), Both(left::Options, right::Options) }
        pub(crate) struct Page<T> { items: Vec<T>, #[cfg($new)] after: Option<u32> }
        #[serde(bound(deserialize = "T: Default + Deserialize<'de>"))]
        pub(crate) struct Setting<T> { #[cfg($new)] #[serde(default)] value: T, #[serde(skip)] of: std::marker::PhantomData<T> }
        pub(crate) struct Renamed { #[cfg_attr($old, serde(rename = "owner", alias = "holder"))] #[cfg_attr($new, serde(alias = "owner"))] holder: String, #[cfg($new)] limit: Option<u32> }
        pub(crate) struct Careless { #[cfg_attr($old, serde(rename = "owner"))] #[serde(default)] holder: String }
        pub(crate) struct Moved<T> { #[cfg_attr($old, serde(rename = "task", alias = "job"))] #[cfg_attr($new, serde(alias = "task"))] job: T }
        pub(crate) enum MovedVariant { #[cfg_attr($old, serde(rename = "Begin", alias = "Start"))] #[cfg_attr($new, serde(alias = "Begin"))] Start(Quota) }
        pub(crate) struct Elided { #[serde(default, skip_serializing_if = "is_default")] job: Job }
        #[serde(rename_all = "camelCase")]
        pub(crate) struct Camel { #[cfg($new)] #[serde(default = "three")] most_tries_before_the_job_is_given_up: u32 }
        pub(crate) struct Retired { #[cfg($old)] #[serde(default)] owner: String, #[cfg($new)] #[serde(default, skip_serializing)] owner: IgnoredAny, #[cfg($new)] #[serde(default)] level: Level }
        pub(crate) enum Term { Leaf(Job), Not { term: Box<Term>, #[cfg($new)] limit: Option<u32> } }
        #[serde(deny_unknown_fields)]
        pub(crate) struct Denying { id: u32, #[cfg($new)] #[serde(default, skip_serializing_if = "is_default")] level: Level }
        #[cfg_attr($new, serde(deny_unknown_fields))]
        pub(crate) struct NowDenying { id: u32, #[cfg($new)] #[serde(default)] level: Level }
        #[derive(Default)]
        #[serde(default)]
        pub(crate) struct AllDefault { id: u32, #[cfg($new)] level: Level, #[cfg($new)] limit: Option<u32> }
        // Each serialization collects the rows into a new map, with another order.
        #[serde(from = "HashMap<String, Cells>", into = "HashMap<String, Cells>")]
        pub(crate) struct Reordered(BTreeMap<String, Cells>);

        // Types of std.
        pub(crate) struct Peer { addr: SocketAddr, #[cfg($new)] #[serde(default = "localhost")] via: IpAddr, #[cfg($new)] weight: Option<NonZeroU16> }
        #[serde(tag = "type")]
        pub(crate) enum Route { Direct(Peer), Relay { hops: Vec<Peer> } }
        pub(crate) struct Scan { since: SystemTime, #[cfg($new)] #[serde(default)] rows: Range<u32>, #[cfg($new)] #[serde(default = "all")] end: Bound<u32> }
        pub(crate) struct Document { body: Value, #[cfg($new)] #[serde(default)] meta: Value }

        // In the manner of a probe of Kubernetes, a dependency of Cargo, JSON Patch, a change in the
        // Language Server Protocol, GeoJSON and CloudEvents.
        #[serde(rename_all = "camelCase")]
        pub(crate) struct Probe { #[serde(flatten)] action: Action, #[serde(default)] initial_delay_seconds: u32, #[cfg($new)] #[serde(default = "three")] failure_threshold: u32 }
        #[serde(rename_all = "camelCase")]
        pub(crate) enum Action { Exec { command: Vec<String> }, TcpSocket { port: Untagged }, Grpc { port: u32, #[cfg($new)] service: Option<String> } }
        #[serde(untagged, rename_all_fields = "kebab-case")]
        pub(crate) enum Dependency { Version(String), Table { version: String, #[serde(default)] optional: bool, #[cfg($new)] #[serde(default = "yes")] default_features: bool } }
        #[serde(tag = "op", rename_all = "lowercase")]
        pub(crate) enum Patch { Add { path: String, value: Value }, Remove { path: String, #[cfg($new)] #[serde(default)] value: Value }, Move { from: String, path: String } }
        #[serde(untagged)]
        pub(crate) enum Edit { Part { range: Range<u32>, text: String, #[cfg($new)] #[serde(default = "three")] version: u32 }, Whole { text: String, #[cfg($new)] #[serde(default)] version: u32 } }
        #[serde(tag = "type")]
        pub(crate) enum Geometry { Point { coordinates: [f64; 2], #[cfg($new)] bbox: Option<Vec<f64>>, #[cfg($new)] #[serde(default)] height: f64 }, GeometryCollection { geometries: Vec<Geometry> } }
        pub(crate) struct Event { id: String, data: Option<Quota>, #[serde(flatten)] extensions: HashMap<String, Value> }
    }

    impl From<HashMap<String, Cells>> for Reordered {
        fn from(rows: HashMap<String, Cells>) -> Self { Self(rows.into_iter().collect()) }
    }

    impl From<Reordered> for HashMap<String, Cells> {
        fn from(rows: Reordered) -> Self { rows.0.into_iter().collect() }
    }

    #[derive(Clone, Debug, PartialEq, Deserialize)]
    pub(crate) struct ByHand<const IS_MAP: bool> { name: String, #[cfg($new)] #[serde(default = "fast")] mode: String }

    impl<const IS_MAP: bool> Serialize for ByHand<IS_MAP> {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let fields = [("name", self.name.as_str()), #[cfg($new)] ("mode", self.mode.as_str())];
            if IS_MAP {
                let mut map = serializer.serialize_map(Some(fields.len()))?;
                fields.into_iter().try_for_each(|(name, text)| map.serialize_entry(name, text))?;
                return map.end();
            }
            let mut parts = serializer.serialize_struct("ByHand", fields.len())?;
            fields.into_iter().try_for_each(|(name, text)| parts.serialize_field(name, text))?;
            parts.end()
        }
    }
} }

/// Declares the modules `old` and `new`. For each group, both get an enum with a variant for each
/// of its pairs, and the table lists their templates.
macro_rules! pairs {
    ($($table:ident $group:ident { $($name:ident($type:ty) $template:literal)* })*) => {
        $(pub(crate) const $table: &[Pair] = &[$((stringify!($name), $template)),*];)*
        pub(crate) mod old {
            use super::*;
            types!(all(), any());
            derived! { $(pub(crate) enum $group { $($name($type)),* })* }
        }
        pub(crate) mod new {
            use super::*;
            types!(any(), all());
            derived! { $(pub(crate) enum $group { $($name($type)),* })* }
        }
    };
}

pairs! {
    USUAL Usual {
        Job(Job) r#"{"id": "N", "level+": ["or", "Normal", "Urgent"]}"#
        Quota(Quota) r#"{"id": "N", "limit+": "N"}"#
        Retry(Retry) r#"{"id": "N", "tries+": "N", "notify+": ["or", true, false]}"#
        Internal(Internal) r#"["or", {"op": "Create", "id": "N", "level": ["or", "Normal", "Urgent"]},
            {"op": "Update", "id": "N", "level+": "Urgent"}, {"op": "Open", "key": "N", "limit": "N"},
            {"op": "Reopen", "key": "N", "limit+": "N"}, {"op": "Stop"}]"#
        Adjacent(Adjacent) r#"["or", {"op": "Create", "with": {"id": "N", "level": "Normal"}},
            {"op": "Update", "with": "@Job"}, {"op": "Labels", "with": {"*": "N"}},
            {"op": "Wrap", "with": "@Quota"}, {"op": "Stop"}]"#
        Tuples(Tuples) r#"["or", {"Put": [{"*": "N"}, "@Job"]},
            {"Both": [{"id": "N", "tries": "N"}, {"id": "N", "tries+": "N"}]}]"#
        Rows(Vec<Row>) r#"["list", 20, {"a?": "N", "b?": "N", "c?": "N", "d?": "N", "e?": "N", "f?": "N",
            "g?": "N", "h?": "N", "source+": ["or", "Normal", "Normal", "Normal", "Urgent"]}]"#
        UnderAlias(Moved<Job>) r#"{"job": "@Job"}"#
        Peer(Peer) r#"{"addr": ["or", "10.0.0.1:80", "[::1]:0"], "via+": ["or", "127.0.0.1", "0.0.0.0"], "weight+": 1}"#
    }
    OTHERS Other {
        Blank(Blank) r#"{"id": "N", "count+": "N", "note+": "S", "tags+": ["or", [], [0]]}"#
        Floor(Floor) r#"{"id": "N", "floor+": ["or", null, "N"], "pause+": {"secs": "N", "nanos": 0}}"#
        Omitted(Omitted) r#"{"limit+": "N", "count": "N"}"#
        Unchanged(Same) r#"{"id": "N", "limit?": "N", "tries": "N", "labels": {"*": "N"}}"#
        Required(Required) r#"{"id": "N", "count": "N"}"#
        External(External) r#"["or", {"Create": {"id": "N", "level": "Normal"}}, {"Update": "@Job"},
            {"Wrap": "@Quota"}, "Stop", {"Purge": {"id": "N"}}]"#
        InternalList(Vec<Internal>) r#"["list", 5, "@Internal"]"#
        Wrapping(Wrapping) r#"["or", {"op": "Left", "id": "N", "tries": "N"},
            {"op": "Right", "id": "N", "tries+": "N"}, {"op": "Job", "id": "N", "level+": "Urgent"}]"#
        Untagged(Untagged) r#"["or", "N", {"name": "S", "limit+": "N"}, {"from": "N", "to": "N", "level+": "Urgent"}]"#
        FlatStruct(Flat<Retry>) r#""@Retry""#
        FlatEnum(Flat<Wrapping>) r#""@Wrapping""#
        FlatSparse(Vec<Flat<Cells>>) r#""@Cells""#
        FlatKeepsAll(Open) r#"{"id": "N", "tries+": "N", "*": "N"}"#
        FlatLabels(Labelled) r#"{"job": "@Job", "*": "S"}"#
        FlatAdded(Extended) r#"{"id": "N", "*+": "N"}"#
        Tuple((Job, Quota, Retry)) r#"["@Job", "@Quota", "@Retry"]"#
        Generic((Page<Job>, Page<Retry>)) r#"[{"items": ["@Job"], "after+": "N"}, {"items": ["list", 2, "@Retry"]}]"#
        GenericDefault((Setting<u32>, Setting<Option<u32>>, Setting<Level>)) r#"[{}, {"value+": "N"}, {"value+": "Urgent"}]"#
        OneName((Vec<left::Options>, right::Options)) r#"[["list", 3, {"id": "N", "tries": "N"}], {"id": "N", "tries+": "N"}]"#
        Cells(Vec<Cells>) r#"["list", 12, {"a?": "N", "b?": "N", "c?": "N", "d?": "N", "e?": "N", "f?": "N",
            "g?": "N", "h?": "N", "limit+": ["or", null, null, null, 0]}]"#
        Nested(HashMap<String, Vec<BTreeMap<String, Job>>>) r#"{"*": ["list", 2, {"*": "@Job"}]}"#
        Alias(Renamed) r#"{"holder": "S", "limit+": "N"}"#
        NoAlias(Careless) r#"{"holder": "S"}"#
        DeepUnderAlias(Moved<HashMap<String, Moved<Quota>>>) r#"{"job": {"*": {"job": "@Quota"}}}"#
        AliasOfVariant(MovedVariant) r#"{"Start": "@Quota"}"#
        UnderOmitted(Elided) r#"{"job": "@Job"}"#
        LongName(Camel) r#"{"mostTriesBeforeTheJobIsGivenUp+": "N"}"#
        Retired(Retired) r#"{"level+": "Urgent"}"#
        Recursive(Term) r#"["or", {"Leaf": "@Job"}, {"Not": {"term": "@Recursive", "limit+": "N"}}, {"Not": {"term": "@Recursive"}}]"#
        Denying(Denying) r#""@Job""#
        NowDenying(NowDenying) r#""@Job""#
        AllDefault(AllDefault) r#"{"id?": "N", "level+": "Urgent", "limit+": "N"}"#
        Reordered(Reordered) r#"{"*": {"a?": "N", "c?": "N", "h?": "N", "limit+": ["or", null, 0]}}"#
        Sets((BTreeSet<Job>, HashSet<Job>)) r#"[["list", 2, "@Job"], ["list", 4, "@Job"]]"#
        Outcome(Result<Quota, Box<Retry>>) r#"["or", {"Ok": "@Quota"}, {"Err": "@Retry"}]"#
        StructByHand(ByHand<false>) r#"{"name": "S", "mode+": "S"}"#
        MapByHand(ByHand<true>) r#""@StructByHand""#
        Route(Route) r#"["or", {"type": "Direct", "addr": "10.0.0.1:80", "via+": "::"}, {"type": "Relay", "hops": ["list", 2, "@Peer"]}]"#
        Scan(Scan) r#"{"since": {"secs_since_epoch": "N", "nanos_since_epoch": 0}, "rows+": {"start": 0, "end": "N"},
            "end+": ["or", "Unbounded", {"Included": "N"}]}"#
        Document(Document) r#"{"body": {"*": ["or", "N", {"meta": "N"}]}, "meta+": ["or", null, false, "N", "S", {}, []]}"#
        Probe(Probe) r#"["or", {"exec": {"command": ["S"]}, "failureThreshold+": "N"},
            {"tcpSocket": {"port": "@Untagged"}, "initialDelaySeconds": "N"}, {"grpc": {"port": "N", "service+": "S"}}]"#
        Dependencies(BTreeMap<String, Dependency>) r#"{"*": ["or", "S", {"version": "S", "optional?": true, "default-features+": false}]}"#
        Patch(Vec<Patch>) r#"["list", 4, ["or", {"op": "add", "path": "S", "value": ["or", null, "N"]},
            {"op": "remove", "path": "S", "value+": "N"}, {"op": "move", "from": "S", "path": "S"}]]"#
        Edits(Vec<Edit>) r#"["list", 3, {"range?": {"start": "N", "end": "N"}, "text": "S", "version+": "N"}]"#
        Geometry(Geometry) r#"["or", {"type": "Point", "coordinates": [0.0, 1.5], "bbox+": [], "height+": ["or", 0.0, 2.5]},
            {"type": "GeometryCollection", "geometries": ["list", 2, "@Geometry"]}]"#
        Event(Event) r#"{"id": "S", "data?": "@Quota", "limit?": "N", "*": "S"}"#
    }
}
