//! Which routes come first after an edit, without any run.

use super::*;

const ROUTES: [&str; 3] = ["POST /api/orders", "POST /api/orders/{id}/pay", "PUT /api/cart"];
const ORDER: &str = ROUTES[0];
const PAY: &str = ROUTES[1];
const CART: &str = ROUTES[2];

const EXPRESS: &str = r#"
const FEE = 30;

router.post("/orders", async (req, res) => {
  await insert(1);
});

router.post('/orders/:id/pay', async (req, res) => {
  if (req.body) {
    await charge(2 + FEE);
  }
});

router.put("/cart", baskets.fill);

class Baskets {
  async fill(req, res) {
    await store(4);
  }
}
"#;

const AXUM: &str = r#"
const FEE: u32 = 30;

fn app() -> Router {
    Router::new()
        .route("/api/orders", post(place))
        .route(
            "/api/orders/{order}/pay",
            post(settle),
        )
}

pub(crate) async fn place(
    State(pool): State<Pool>,
) -> Json<Order> {
    insert(1)
}

async fn settle<T>(it: T)
where
    T: Send,
{
    charge(2 + FEE)
}

#[put("/cart")]
#[instrument]
async fn fill() {
    store(4)
}
"#;

fn without_stacks(files: &[(&str, &str)]) -> BTreeMap<String, Signature> {
    let sources = files.iter().map(|(path, text)| (path.to_string(), text.to_string())).collect();
    with_sources(&ROUTES.map(|route| (route, RouteEvidence::default())).into(), &sources)
}

/// Each route runs the middleware and a handler, which have these digests.
fn with_stacks(middleware: u64, handlers: [u64; 3]) -> BTreeMap<String, Signature> {
    let function = |name: &str, digest| OwnFunction { path: "app.py".to_owned(), name: name.to_owned(), digest };
    let mut routes = BTreeMap::new();
    for (route, handler) in ROUTES.into_iter().zip(handlers) {
        let functions = vec![function("middleware", middleware), function(route, handler)];
        routes.insert(route, RouteEvidence { functions, ..RouteEvidence::default() });
    }
    with_sources(&routes, &BTreeMap::new())
}

fn saved(memory: &Memory, passed: &[&str]) -> Option<Memory> {
    Memory::read(memory.to_json(&passed.iter().copied().collect(), &BTreeSet::new()).as_bytes())
}

fn after_complete(then: BTreeMap<String, Signature>, now: BTreeMap<String, Signature>) -> Memory {
    Memory::after(saved(&Memory::after(None, then, &[]), &ROUTES), now, &[])
}

fn groups(memory: &Memory) -> Vec<Vec<&str>> {
    memory.groups().into_iter().map(Vec::from_iter).collect()
}

#[test]
fn without_stacks_an_edit_of_a_handler_or_of_what_it_names_selects_its_route_alone() {
    for source in [EXPRESS, AXUM] {
        for (edited, route) in [("(1", ORDER), ("(2", PAY), ("30", PAY), ("(4", CART)] {
            let now = format!("// All lines move.\n{}", source.replace(edited, &format!("{edited}7")));
            let memory = after_complete(without_stacks(&[("app", source)]), without_stacks(&[("app", &now)]));
            assert_eq!(groups(&memory), [[route]], "{edited} in {source}");
        }
    }
}

#[test]
fn a_file_that_is_named_after_a_route_selects_it() {
    let with = |text| without_stacks(&[("routes/cart.js", text), ("routes/orders.js", "")]);
    assert_eq!(groups(&after_complete(with("router.put('/', one)"), with("router.put('/', two)"))), [[CART]]);
}

#[test]
fn new_routes_and_other_statements_come_first() {
    let (mut then, mut now) = (without_stacks(&[]), without_stacks(&[]));
    then.remove(CART);
    now.get_mut(ORDER).unwrap().statements ^= 1;
    assert_eq!(groups(&after_complete(then, now)), [[ORDER, CART]]);
}

#[test]
fn an_edited_handler_goes_before_the_routes_of_edited_middleware() {
    let memory = after_complete(with_stacks(0, [0, 0, 0]), with_stacks(1, [0, 0, 1]));
    assert_eq!(groups(&memory), [vec![CART], vec![ORDER, PAY]]);
}

#[test]
fn a_route_stays_changed_until_all_its_trials_have_passed() {
    let next = |memory: &Memory, passed, handlers| Memory::after(saved(memory, passed), with_stacks(0, handlers), &[]);
    let first = Memory::after(None, with_stacks(0, [0, 0, 0]), &[]);
    let second = next(&first, &[], [0, 1, 0]);
    let third = next(&second, &[], [0, 1, 1]);
    assert_eq!(groups(&third), [[CART], [PAY], [ORDER]]);
    assert_eq!(groups(&next(&third, &[CART, ORDER], [0, 1, 1])), [[PAY]]);
}

#[test]
fn a_calm_campaign_completes_no_route_for_one_with_faults() {
    let (calm, resets) = (&[][..], &["reset".to_owned()][..]);
    for (then, now, unfinished) in [(calm, resets, 3), (resets, calm, 0)] {
        let earlier = saved(&Memory::after(None, without_stacks(&[]), then), &ROUTES);
        assert_eq!(groups(&Memory::after(earlier, without_stacks(&[]), now)).concat().len(), unfinished);
    }
}

#[test]
fn a_file_that_is_cut_off_or_of_another_version_is_not_used() {
    let json = Memory::after(None, with_stacks(0, [1, 2, 3]), &[]).to_json(&BTreeSet::new(), &BTreeSet::new());
    assert!((0..json.trim_end().len()).all(|end| Memory::read(&json.as_bytes()[..end]).is_none()));
    assert!(Memory::read(json.replace(r#""version": 1"#, r#""version": 2"#).as_bytes()).is_none());
}
