//! A handler may catch a panic while it holds its context. The compiler checks it.

use std::panic::{RefUnwindSafe, UnwindSafe};

use dacapo_service::Context;

#[test]
fn a_context_is_unwind_safe() {
    fn demand<T: UnwindSafe + RefUnwindSafe + Send + Sync>() {}
    demand::<Context<'_, u64>>();
}
