//! The program in docs/guides/rust.md that is no service, word for word.

use dacapo_service::{
    Client, ClientError, EventType, Key,
    client::{Followed, NewEvent, Query, Source, event_id},
};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), ClientError> {
    let bus = Client::connect("http://127.0.0.1:7171").await?;

    let arrival = NewEvent::new(event_id(), EventType::of("GuestArrived"), Key::of("guest-ada"), "at the door");
    let published = bus.publish(arrival.with_source(Source::of("porter"))).await?;
    println!("it is event {} of the log", published.position);

    let mut greetings = bus.follow(Query { types: vec![EventType::of("GuestGreeted")], ..Query::default() }).await?;
    while let Some(followed) = greetings.next().await {
        match followed? {
            Followed::Event(event) => println!("{} was greeted", event.key),
            Followed::LogReplaced => println!("a backup was restored; the whole log follows"),
        }
    }
    Ok(())
}
