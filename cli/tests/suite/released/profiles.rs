//! Two services with a `PATCH` route, one typed and one not. `make-patched` compiles this file against a release, and
//! `patched.rs` against today's crates.

use dacapo_service::{RunError, ServiceRunner};

mod typed {
    use dacapo_service::typed::prelude::*;

    #[derive(Serialize, Deserialize)]
    pub(super) enum ProfileEvent {
        Changed { value: String },
    }

    impl Events for ProfileEvent {
        const PREFIX: &str = "profile-";
    }

    #[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
    pub(super) struct Profile {
        changes: u64,
    }

    impl Entity for Profile {
        type Event = ProfileEvent;

        fn apply(&mut self, _: ProfileEvent) {
            self.changes += 1;
        }
    }

    fn change(step: &mut Step<Profile>, id: Id<ProfileEvent>, Json(value): Json<String>) -> Result<Response, Stop> {
        let number = step.state(&id)?.changes + 1;
        step.emit(&id, ProfileEvent::Changed { value });
        Ok(Response::json(200, &number))
    }

    pub(super) fn profiles() -> Typed<Profile> {
        Typed::new("profiles").patch("/profiles/{id}", change).post("/profiles/{id}", change)
    }
}

mod plain {
    use dacapo_service::prelude::*;

    #[derive(Clone)]
    pub(super) struct Settings;

    impl Service for Settings {
        type State = u64;

        fn name(&self) -> ServiceName {
            ServiceName::of("settings")
        }

        fn types(&self) -> Vec<EventType> {
            vec![EventType::of("Set")]
        }

        fn apply(&self, _: &Key, changes: &mut u64, _: &Event) {
            *changes += 1;
        }

        fn handle(&self, _: &Event, _: &mut Context<'_, u64>) -> Result<(), Interrupt> {
            Ok(())
        }

        fn routes(&self) -> Vec<Route> {
            vec![Route::patch("/settings/{user}/{name}")]
        }

        fn request(&self, request: &Request, context: &mut Context<'_, u64>) -> Result<Response, Interrupt> {
            let key = Key::of(format!("settings-{}", request.parameter("user")));
            let number = context.state(&key)? + 1;
            context.emit(EventType::of("Set"), key, request.parameter("name"));
            Ok(Response::json(200, &number))
        }
    }
}

/// Runs both services. Each responds with the number of the change that it has made.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn serve(bus: &str, typed_at: &str, plain_at: &str) -> Result<(), RunError> {
    let typed = ServiceRunner::new(typed::profiles(), bus).instance("profiles-1").listen(typed_at);
    let plain = ServiceRunner::new(plain::Settings, bus).instance("settings-1").listen(plain_at);
    let (typed, plain) = tokio::join!(typed.run(), plain.run());
    typed.and(plain)
}
