//! The language: what is meant by what, and that writing and reading are inverse.

use dacapo_core::{CorrelationId, Data, Event, EventId, EventType, Key, NewEvent, Position, Source, Version, WallTime};
use proptest::{collection::vec, prelude::*};

use super::*;

fn event() -> Event {
    NewEvent::new(
        EventId::of("e-12"),
        EventType::of("ConfirmedDebit"),
        Key::of("acc-7"),
        Data::from_text(r#"{"pence": 100, "note": "for the rent", "by": {"name": "carol"}}"#).expect("is JSON"),
    )
    .with_correlation(CorrelationId::of("c-1"))
    .with_source(Source::of("accounts"))
    .with_causation(EventId::of("e-9"))
    .accepted(Position(12), Version(3), WallTime(20_000_000))
}

fn filter(text: &str) -> Filter {
    Filter::parse(&[text]).expect(text)
}

fn matches(text: &str) -> bool {
    filter(text).matches(&event(), &EventOutcomes::default())
}

#[test]
fn plain_words_match_type_key_and_payload_in_any_case() {
    assert!(matches("debit ACC-7 Rent"));
    assert!(!matches("debit lunch") && !matches("-DEBIT"));
}

#[test]
fn a_time_is_one_of_today_in_its_zone() {
    let now = dacapo_picture::calendar::parse("2026-03-10T23:30:00Z").expect("is a time");
    for (typed, meant) in [
        ("18:04", "after:2026-03-10T18:04:00Z before:2026-03-10T18:05:00Z"),
        ("8:04:59", "after:2026-03-10T08:04:59Z before:2026-03-10T08:05:00Z"),
        ("after:2027-01-05T06:24", "after:2027-01-05T06:24:00Z"),
        ("before:23:45", "before:2026-03-10T23:45:00Z"),
        ("after:18:04+05:30", "after:2026-03-11T12:34:00Z"),
        ("after:18:04-08:00", "after:2026-03-11T02:04:00Z"),
    ] {
        assert_eq!(Filter::parse_at(&[typed], now), Ok(filter(meant)), "{typed}");
    }
    assert_eq!(filter("\"18:04\"").terms[0].what, What::Text(vec![Pattern::exact("18:04")]));
    for typed in ["24:00", "18:60", "-18:04", "18:04-18:10"] {
        assert_eq!(Filter::parse_at(&[typed], now), Err(NoFilter::Bound(typed.to_owned())));
    }
}

#[test]
fn terms_are_read_as_the_help_says() {
    for text in [
        "",
        "key:acc-7",
        "key:acc-*",
        "key:\"acc-7\"",
        "type:Confirmed*,Accepted*",
        "type:*Debit source:accounts",
        "corr:c-1 cause:e-9 id:e-12",
        "-key:acc-8 -type:Pending*",
        "\"the rent\"",
        "rent",
        "-\"the moon\"",
        "after:11 before:13",
        "after:1970-01-01T00:00:20Z",
        "-before:12",
        "!key:acc-8 !type:Pending*",
        "pence>99 pence>=100 pence<101 pence=100 pence!=99",
        "note=for* by.name=carol by.name!=dave",
        "-pence>100",
    ] {
        assert!(matches(text), "{text}");
    }
    for text in
        ["key:acc", "-key:acc-7", "type:Pending*", "cause:e-8", "after:12", "before:12", "moon", "pence>100", "sum=1"]
    {
        assert!(!matches(text), "{text}");
    }
}

#[test]
fn commas_and_stars_work_in_every_term_and_every_alphabet() {
    let data = r#"{"city":"Bath","ship-to":"x1","zip":"10001","note":"fragile glass, 1,000","город":"Москва",
        "first name":"ΟΔΟΣΑ Straße İzmir Cafe\u0301"}"#;
    let event = Event { data: Data::from_text(data).expect("is JSON"), ..event() };
    let matches = |text: &str| filter(text).matches(&event, &EventOutcomes::default());
    for text in [
        "city=Leeds,Bath city!=Leeds,York leeds,bath",
        "frag*glass ship-to=x1 zip=10001 zip>10000 1,000",
        "город=Моск* МОСКВА \"first name\"=*Straße* οδος STRASSE izmir café",
    ] {
        assert!(matches(text), "{text}");
    }
    for text in ["city!=Leeds,Bath", "city=\"Leeds,Bath\"", "glass*frag", r#""frag\*glass""#, "zip=10001.0", "2,000"] {
        assert!(!matches(text), "{text}");
    }
}

#[test]
fn a_list_is_one_value_and_only_groups_of_three_digits_are_one_number() {
    let data = r#"{"ids":[1,2],"zip":10001,"size":50,"note":"{a,b}"}"#;
    let event = Event { data: Data::from_text(data).expect("is JSON"), ..event() };
    let matches = |text: &str| filter(text).matches(&event, &EventOutcomes::default());
    for text in ["ids=[1,2]", "ids=[1,*]", "[1,2]", "note={a,b}", "10001,20002", "zip=10001,10002", "size=12,50"] {
        assert!(matches(text), "{text}");
    }
    for text in ["ids!=[1,2]", "ids=[1,3]", "[1,3]", "{a,c}", "10,001", "zip=10002,10003"] {
        assert!(!matches(text), "{text}");
    }
}

#[test]
fn numbers_are_compared_to_the_last_digit() {
    let data = r#"{"n":9007199254740993,"long":12345678901234567890123,"e":1.0E10,"cut":"Ann \ud83d"}"#;
    let event = Event { data: Data::from_text(data).expect("its grammar is right"), ..event() };
    let matches = |text: &str| filter(text).matches(&event, &EventOutcomes::default());
    for text in [
        "n=9007199254740993",
        "n!=9007199254740992 n>9007199254740992 n<9007199254740994",
        "long=12345678901234567890123 long!=12345678901234567890124",
        "e=10000000000 e=1e10 e<1e400",
        "n=\"9007*993\"",
        "cut=Ann*",
    ] {
        assert!(matches(text), "{text}");
    }
    for text in ["n=9007199254740992", "n>9007199254740993", "long=12345678901234567890124", "cut=1"] {
        assert!(!matches(text), "{text}");
    }
    let long = filter("n>9007199254740993");
    assert_eq!(filter(&long.to_string()), long);
}

#[test]
fn a_text_is_found_however_a_program_wrote_it() {
    for data in [r#"{"by":"Café \"Ann\""}"#, r#"{"by":"Caf\u00e9 \u0022Ann\u0022"}"#] {
        let event = Event { data: Data::from_text(data).expect("is JSON"), ..event() };
        let matches = |text: &str| filter(text).matches(&event, &EventOutcomes::default());
        for text in ["Café", r#""Café \"Ann\"""#, "“Café” -“Cafe”", "by=“Café *”"] {
            assert!(matches(text), "{text} in {data}");
        }
        assert!(!matches("-Café"), "{data}");
    }
}

#[test]
fn how_services_fared_is_asked_for_where_it_matters() {
    let outcomes = EventOutcomes {
        services: ["accounts".to_owned()].into(),
        statuses: [Status::Completed, Status::Redelivered].into(),
    };
    let asks = |text: &str| filter(text).matches(&event(), &outcomes);
    assert!(asks("status:redelivered,parked service:acc*"));
    assert!(!asks("status:parked") && asks("-service:users"));
    assert!(filter("status:parked").needs_outcomes() && !filter("parked").needs_outcomes());
    assert!(filter("-status:parked,conflict").needs_trace() && !filter("status:parked conflict").needs_trace());
}

#[test]
fn times_since_the_first_event_are_resolved() {
    let mut later = filter("after:12.5s before:20s");
    assert!(later.needs_first());
    later.resolve(WallTime(5_000_000));
    assert!(later.matches(&event(), &EventOutcomes::default()));
    assert_eq!(later.query(None).expect("is one").from, Some(WallTime(17_500_000)));
    let mut earlier = filter("after:12.5s");
    earlier.resolve(WallTime(10_000_000));
    assert!(!earlier.matches(&event(), &EventOutcomes::default()));
}

#[test]
fn what_has_an_index_goes_to_the_store() {
    let query = filter("key:acc-7 type:A,B source:acc* -corr:x").query(None).expect("is one");
    assert_eq!(query.key, Some(Key::of("acc-7")));
    assert_eq!(query.types, [EventType::of("A"), EventType::of("B")]);
    assert_eq!((query.source, query.correlation), (None, None));
    let known = ["ConfirmedCredit", "ConfirmedDebit", "UserCreated"].map(EventType::of);
    let of_types = |text: &str| filter(text).query(Some(&known)).expect("is one").types;
    assert_eq!(of_types("type:Confirmed*"), known[..2]);
    assert_eq!(of_types("type:Nothing*").len(), 1, "no type is not every type");
    assert_eq!(filter("after:7 before:9 after:3").between(), (Position(7), Position(9)));
}

#[test]
fn what_is_no_filter_is_told_why() {
    let error = |text: &str| Filter::parse(&[text]).expect_err(text).to_string();
    assert!(error("colour:red").contains("use key, type"));
    assert!(error("key:").contains("no value"));
    assert!(error("after:soon").contains("position"));
    assert!(error("\"open").contains("closing quotation mark is missing"));
    assert!(error("status:fine").contains("completed, redelivered"));
    assert!(error("pence>much").contains("does not compare with a number"));
    for grouped in ["pence=1,000", "pence=-12,500.50", "pence>12,50", "pence!=1'000"] {
        assert!(error(grouped).contains("does not compare with a number"), "{grouped}");
    }
    for apart in ["pence > 1000", "pence >1000", "pence != 5", "pence = 5"] {
        assert!(error(apart).contains("write for example pence>1000"), "{apart}");
    }
    assert_eq!(filter("<script> =1+1").terms.len(), 2, "both are texts");
    assert!(error("\"\"").contains("no value"));
}

#[test]
fn globs_match_anywhere() {
    let matches =
        |pattern: &str, text| Pattern { pieces: pattern.split('*').map(str::to_owned).collect() }.matches(text);
    for (pattern, text) in [("*", ""), ("a*", "a"), ("*c", "abc"), ("a*b*c", "aXbYc"), ("a**c", "abc")] {
        assert!(matches(pattern, text), "{pattern} {text}");
    }
    for (pattern, text) in [("a", "ab"), ("a*c", "ab"), ("a*b*b", "ab"), ("*a*", "b")] {
        assert!(!matches(pattern, text), "{pattern} {text}");
    }
}

fn text() -> impl Strategy<Value = String> {
    prop_oneof!["[a-zA-Z*.:>=!-]{1,8}", "[ -~]{1,12}", "\\PC{1,6}"]
}

fn bounds() -> impl Strategy<Value = Bound> {
    prop_oneof![
        any::<u64>().prop_map(|position| Bound::Position(Position(position))),
        (0..4_000_000_000_000_000_u64).prop_map(|micros| Bound::Time(WallTime(micros))),
        (0..10_000_000_000_000_u64).prop_map(Bound::Since),
    ]
}

fn patterns() -> impl Strategy<Value = Vec<Pattern>> {
    vec(vec(text(), 1..3).prop_map(|pieces| Pattern { pieces }), 1..4)
}

fn payloads() -> impl Strategy<Value = What> {
    let numbers = vec(any::<i64>().prop_map(|number| Pattern::exact(&number.to_string())), 1..3);
    (text(), 0..6_usize, numbers, patterns()).prop_map(|(path, sign, numbers, texts)| {
        let comparison = Comparison::ALL[sign];
        let values = if matches!(comparison, Comparison::Equal | Comparison::Different) { texts } else { numbers };
        What::Payload { path, comparison, values }
    })
}

fn terms() -> impl Strategy<Value = Term> {
    let what = prop_oneof![
        (0..6_usize, patterns()).prop_map(|(field, values)| What::Field(Field::ALL[field], values)),
        patterns().prop_map(What::Service),
        vec(0..6_usize, 1..4).prop_map(|all| What::Status(all.into_iter().map(|one| Status::ALL[one]).collect())),
        bounds().prop_map(What::After),
        bounds().prop_map(What::Before),
        payloads(),
        patterns().prop_map(What::Text),
    ];
    (any::<bool>(), what).prop_map(|(negated, what)| Term { negated, what })
}

#[test]
fn a_text_that_looks_like_a_grouped_number_is_written_in_quotation_marks() {
    let written = r#"a="1'000""#;
    assert_eq!(Filter::parse(&[written.to_owned()]).map(|filter| filter.to_string()).as_deref(), Ok(written));
}

proptest! {
    #[test]
    fn what_is_written_is_read_back(terms in vec(terms(), 0..5)) {
        let filter = Filter { terms };
        let written = filter.to_string();
        prop_assert_eq!(Filter::parse(std::slice::from_ref(&written)), Ok(filter), "{}", written);
    }

    #[test]
    fn no_text_makes_the_parser_panic_and_what_it_takes_it_keeps(text in "\\PC{0,40}") {
        if let Ok(filter) = Filter::parse(&[text]) {
            let written = filter.to_string();
            prop_assert_eq!(Filter::parse(&[written]), Ok(filter));
        }
    }
}
