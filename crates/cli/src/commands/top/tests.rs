//! Tests of the screens and keys, on a terminal in memory.

use console::ClusterState;
use ratatui::{Terminal, backend::TestBackend, crossterm::event::KeyCode, style::Modifier};
use serde_json::{Value, json};

use super::{
    screens::{CompleteView, Sentence},
    session::Session,
    view::draw,
};
use crate::output::Render as _;

struct Top {
    session: Session,
    terminal: Terminal<TestBackend>,
}

impl Top {
    fn new(width: u16, height: u16, state: ClusterState) -> Self {
        let terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        let mut top = Self { session: Session::default(), terminal };
        top.session.observe(state);
        top.text();
        top
    }

    fn press(&mut self, keys: impl IntoIterator<Item = KeyCode>) -> String {
        for key in keys {
            assert!(self.session.press(key.into()).is_continue(), "{key}");
            self.text();
        }
        self.text()
    }

    fn type_text(&mut self, text: &str) -> String {
        self.press(text.chars().map(KeyCode::Char))
    }

    /// Draws the screen, and returns its lines. The selected row starts with `>`.
    fn text(&mut self) -> String {
        let buffer = self.terminal.draw(|frame| draw(&mut self.session, frame)).unwrap().buffer;
        let lines = buffer.content.chunks(buffer.area.width.max(1).into()).map(|cells| {
            let is_selected = cells.iter().all(|cell| cell.modifier.contains(Modifier::REVERSED));
            let line: String = cells.iter().map(ratatui::buffer::Cell::symbol).collect();
            format!("{}{}\n", if is_selected { ">" } else { "" }, line.trim_end())
        });
        lines.collect()
    }
}

fn topic(name: &str, rate: f64) -> Value {
    json!({"topicName": name, "recordsIn": rate, "sizeBytes": 2048.0, "underReplicated": 0})
}

fn state(time_ms: u64, topics: Vec<Value>) -> ClusterState {
    let overview = json!({
        "time": time_ms,
        "clusterId": "shop", "answer": {"text": "Healthy.", "detail": "All replicas are in sync."},
        "quorumSummary": {"text": "Node 1 is the controller in term 8.", "detail": "1 of 2 respond."},
        "brokersSummary": {"text": "1 of 1 brokers are online.", "detail": "Do not stop broker 101."},
        "lastElection": {"term": 8, "leaderId": 1, "since": 1, "gapMs": 14.62},
        "problems": [
            {"kind": "GROUP_BEHIND", "severity": "WARNING", "text": "billing is behind",
             "next": ["dmq group describe billing"]},
            {"kind": "METADATA_NODE_MISSING", "severity": "ERROR", "subject": "metadata node 2",
             "text": "node 2 is missing", "next": []},
        ],
        "stops": [{"process": "broker 101", "answer": "NO", "reason": "it leads a partition"},
                  {"process": "metadata node 1", "answer": "YES", "reason": ""}],
        "nodes": [{"nodeId": 1, "url": "a", "state": "LEADER", "term": 8, "lastLogIndex": 40, "lastApplied": 39},
                  {"nodeId": 2, "url": "b", "error": "refused"}],
        "brokers": [{"brokerId": 101, "status": "ONLINE", "recordsIn": 12.4, "produceP99Ms": null}],
    });
    let groups = vec![json!({"groupId": "bil\u{1b}ling", "lagMs": 72_000, "lag": 5, "members": 1})];
    ClusterState { overview, topic_count: topics.len() + 20, topics, group_count: 1, groups }
}

fn many_topics() -> ClusterState {
    state(0, (0..100).map(|number| topic(&format!("topic-{number}"), 1.0)).collect())
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing in\n{text}");
    }
}

#[test]
fn each_screen_begins_with_its_sentences() {
    let replicas = "All replicas are in sync.\n";
    let quorum = "Node 1 is the controller in term 8. 1 of 2 respond.\nThe last election took 14.6 ms.\n  \
                  node 2 is missing\n\nNODE ";
    let mut top = Top::new(80, 24, state(0, vec![topic("a", 7.0)]));
    for (key, expected) in [
        ("t", format!("{replicas}\nTOPIC ")),
        ("g", format!("{replicas}  billing is behind\n    dmq group describe billing\n\nGROUP ")),
        ("b", "1 of 1 brokers are online. Do not stop broker 101.\n\nBROKER ".to_owned()),
        ("r", quorum.to_owned()),
        ("ox", format!("{replicas}  billing is behind\n  node 2 is missing\n\nNODE ")),
    ] {
        let text = top.type_text(key);
        assert!(text.starts_with(&format!("shop  Healthy.\n{expected}")), "{text}");
    }
}

#[test]
fn each_screen_has_its_table() {
    let mut top = Top::new(80, 24, state(0, vec![topic("a", 7.0)]));
    for lines in [
        ["1     LEADER       -", "2     NO RESPONSE  -", "bil?ling  72 s"],
        ["a      7", "2.0 kB", "and 20 more topics"],
        ["bil?ling", "72 s", "5"],
        ["101", "ONLINE  12", "  no  "],
        ["1     LEADER       8     40          39       yes", "2     NO RESPONSE", "-"],
    ] {
        assert_contains(&top.text(), &lines);
        top.press([KeyCode::Tab]);
    }
    assert_contains(&top.press([KeyCode::BackTab]), &["LAST ENTRY"]);
}

#[test]
fn without_a_terminal_the_overview_has_complete_names_and_no_trends() {
    let name = "long".repeat(40);
    let mut text = Vec::new();
    CompleteView(state(0, vec![topic(&name, 7.0)])).render(&mut text).unwrap();
    let text = String::from_utf8(text).unwrap();
    assert_contains(&text, &["shop  Healthy.\n", "\n\nNODE ", "\n\nGROUP ", &name]);
    assert!(!text.contains("TREND"), "{text}");
}

#[test]
fn the_selection_follows_its_row_when_the_order_changes() {
    let mut top = Top::new(80, 24, state(0, vec![topic("a", 3.0), topic("b", 2.0), topic("c", 1.0)]));
    assert_contains(&top.type_text("tj"), &["\n>b "]);
    top.session.observe(state(0, vec![topic("b", 9.0), topic("a", 3.0), topic("c", 1.0)]));
    assert_contains(&top.text(), &["TREND\n>b "]);
    assert_contains(&top.type_text("jjjj"), &["\n>c "]);
    top.session.observe(state(0, vec![topic("a", 3.0)]));
    assert_contains(&top.text(), &["\n>a "]);
}

#[test]
fn the_headline_the_selection_and_the_keys_stay_visible_after_a_resize() {
    let mut top = Top::new(200, 120, many_topics());
    top.press([KeyCode::Char('t'), KeyCode::End]);
    for (width, height) in [(80, 24), (40, 10), (200, 120)] {
        top.terminal.backend_mut().resize(width, height);
        let text = top.text();
        assert!(text.starts_with("shop  Healthy.\n"), "{text}");
        assert_contains(&text, &["\nTOPIC ", "\n>topic-99 ", "Enter details"]);
    }
    assert_contains(&top.text(), &["\ntopic-0 "]);
}

#[test]
fn no_size_of_the_terminal_causes_a_panic() {
    for (width, height) in
        [0, 1, 2, 3, 7, 30].into_iter().flat_map(|width| (0..20).map(move |it| (width, it)))
    {
        let mut top = Top::new(width, height, state(0, vec![topic("a", 7.0)]));
        for screen in "otgbr".chars() {
            top.press([KeyCode::Char(screen), KeyCode::End, KeyCode::Enter, KeyCode::End, KeyCode::Right]);
        }
    }
}

#[test]
fn a_long_name_leaves_room_for_the_figures() {
    let mut top = Top::new(80, 24, state(0, vec![topic(&"long".repeat(40), 7.0)]));
    assert_contains(&top.type_text("t"), &["long…  7", "2.0 kB", "█"]);
}

#[test]
fn a_trend_shows_growth_and_gaps() {
    let mut top = Top::new(80, 24, state(0, vec![topic("a", 0.0)]));
    for (time_ms, rate) in [(2_000, 1.0), (2_500, 40.0), (6_000, 70.0)] {
        top.session.observe(state(time_ms, vec![topic("a", rate)]));
    }
    assert_contains(&top.type_text("t"), &["▁▅ █\n"]);
    assert_contains(
        &top.press([KeyCode::Enter]),
        &["Records per second: 70 now, at most 70 in the last 8.0 s"],
    );
}

#[test]
fn the_details_of_a_process_have_its_problems_and_the_reason_not_to_stop_it() {
    let mut top = Top::new(80, 30, many_topics());
    let broker = top.press([KeyCode::Char('b'), KeyCode::Enter]);
    assert_contains(&broker, &["dmq broker describe 101", "can stop    no: it leads a partition"]);
    assert!(!broker.contains("node 2"), "{broker}");
    let node = top.press([KeyCode::Char('r'), KeyCode::Down, KeyCode::Enter]);
    assert_contains(&node, &["metadata node 2", "node 2 is missing", "NO RESPONSE"]);
    assert_contains(&top.press([KeyCode::Esc]), &["\n>2 "]);
}

#[test]
fn a_long_description_scrolls_to_its_last_line() {
    let mut top = Top::new(80, 24, many_topics());
    assert_contains(&top.press([KeyCode::Char('t'), KeyCode::Enter]), &["topic describe topic-0", "Loading"]);
    let lines = (0..100).map(|number| Sentence::plain(format!("partition {number}")));
    top.session.details.as_mut().unwrap().description = Some(lines.collect());
    assert_contains(&top.press([KeyCode::End]), &["partition 98\npartition 99\n o overview"]);
    assert_contains(&top.press([KeyCode::Up]), &["partition 98\n o overview"]);
}

#[test]
fn letters_belong_to_the_filter_until_enter_is_pressed() {
    let mut top = Top::new(80, 24, many_topics());
    assert_contains(&top.type_text("t/qr"), &["\nTOPIC ", " /qr"]);
    top.press([KeyCode::Backspace, KeyCode::Enter]);
    assert_eq!(top.session.filter, "q");
    top.press([KeyCode::Esc]);
    assert_eq!(top.session.filter, "");
    assert!(top.session.press(KeyCode::Char('q').into()).is_break());
}
