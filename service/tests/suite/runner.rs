//! Services that are run by one call, on a real bus.

mod several;

use dacapo_core::{EventId, store::Query};
use dacapo_service::{Client, RunError, ServiceClient, ServiceRunner, client::Call, prelude::*};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

use crate::common::{Bus, PATIENCE, paid};

/// Thanks for each payment, and tells how often it did.
#[derive(Clone)]
struct Thanks;

impl Service for Thanks {
    type State = u32;

    fn name(&self) -> ServiceName {
        ServiceName::of("thanks")
    }

    fn types(&self) -> Vec<EventType> {
        ["Paid", "Thanked"].map(EventType::of).to_vec()
    }

    fn apply(&self, _: &Key, thanked: &mut u32, event: &Event) {
        *thanked += u32::from(event.event_type.as_str() == "Thanked");
    }

    fn handle(&self, event: &Event, context: &mut Context<'_, u32>) -> Result<(), Interrupt> {
        if event.event_type.as_str() == "Paid" {
            context.state(&event.key)?;
            context.emit("Thanked".parse()?, event.key.clone(), "thank you");
        }
        Ok(())
    }

    fn routes(&self) -> Vec<Route> {
        vec![Route { method: Method::Get, path: "/thanks/{key}" }]
    }

    fn request(&self, request: &Request, context: &mut Context<'_, u32>) -> Result<Response, Interrupt> {
        Ok(Response::json(200, context.state(&Key::of(request.parameter("key")))?))
    }
}

async fn thanked(bus: &Client, payment: &str) {
    let caused = Query { causation: Some(EventId::of(payment)), ..Query::default() };
    let found = async {
        while bus.query(&caused).await.expect("is shown").events.is_empty() {
            sleep(std::time::Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENCE, found).await.expect("is handled in time");
}

#[tokio::test]
async fn one_call_runs_a_service() {
    let bus = Bus::start();
    let client = bus.client().await;
    let url = bus.url();
    let running = tokio::spawn(async move { dacapo_service::serve(Thanks, &url).await });
    client.publish(paid("a", "k")).await.expect("is taken");
    thanked(&client, "a").await;
    running.abort();
    bus.stop().await;
}

#[tokio::test]
async fn a_runner_answers_http_and_says_goodbye_when_it_is_asked_to_end() {
    let bus = Bus::start();
    let client = bus.client().await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("is bound");
    let (end, asked) = oneshot::channel::<()>();
    let runner = ServiceRunner::new(Thanks, &bus.url())
        .listen_on(listener)
        .instance("thanks-1")
        .states_max(10)
        .shutdown(async { drop(asked.await) });
    let running = tokio::spawn(runner.run());
    client.publish(paid("a", "k")).await.expect("is taken");
    thanked(&client, "a").await;

    let service = ServiceClient::new(&address.to_string()).expect("is an address");
    let panicked = service.send(&Call::get("/thanks/a%0Ab")).await.expect("is answered");
    assert!(panicked.status == 500 && panicked.body.contains("panicked"), "{panicked:?}");
    let answer = service.send(&Call::get("/thanks/k")).await.expect("is answered");
    assert_eq!((answer.status, answer.body.as_str()), (200, "1"));

    end.send(()).expect("it listens");
    timeout(PATIENCE, running).await.expect("ends in time").expect("does not panic").expect("ends well");
    let left = Query { types: vec![EventType::of("$OwnerLeft")], ..Query::default() };
    let left = client.query(&left).await.expect("is shown").events;
    assert!(left.len() == 1 && left[0].data.as_str().contains("sent `bye`"), "{left:?}");
    bus.stop().await;
}

#[tokio::test]
async fn what_cannot_run_says_why_at_once() {
    let refused = |runner: ServiceRunner| async { runner.run().await.expect_err("cannot run") };
    let bus = "ws://127.0.0.1:7171";
    let error = refused(ServiceRunner::new(Thanks, "127.0.0.1")).await;
    assert!(matches!(error, RunError::Reach(_)) && error.to_string().contains("no port"), "{error}");
    let error = refused(ServiceRunner::new(Thanks, bus).token("secret")).await;
    assert!(error.to_string().contains("dacapo token new") && !error.to_string().contains("secret"), "{error}");
    let error = refused(ServiceRunner::new(Thanks, bus).instance("")).await;
    assert!(matches!(error, RunError::Instance(_)), "{error}");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let error =
        refused(ServiceRunner::new(Thanks, bus).listen(taken.local_addr().expect("is bound").to_string())).await;
    assert!(matches!(error, RunError::Listen { .. }), "{error}");
}
