//! The methods that a [`Machine`](super::Machine) leaves to the machine inside it.

/// Writes these methods of `Machine`, each as a call of the same method of a field.
#[doc(hidden)]
#[macro_export]
macro_rules! forward_to {
    ($field:ident: $($method:ident),+) => { $($crate::forward_to!(@$method $field);)+ };

    (@asks $field:ident.$method:ident($($name:ident: $type:ty),*) $(-> $result:ty)?) => {
        fn $method(&self, $($name: $type),*) $(-> $result)? { self.$field.$method($($name),*) }
    };
    (@mutates $field:ident.$method:ident($($name:ident: $type:ty),*)) => {
        fn $method(&mut self, $($name: $type),*) { self.$field.$method($($name),*); }
    };

    // The signatures.
    (@poll_timeout $f:ident) => { $crate::forward_to!(@asks $f.poll_timeout() -> Option<dacapo_core::Timestamp>); };
    (@routes $f:ident) => { $crate::forward_to!(@asks $f.routes() -> Vec<$crate::Route>); };
    (@timers $f:ident) => { $crate::forward_to!(@asks $f.timers() -> Vec<$crate::Timer>); };
    (@outsides $f:ident) => { $crate::forward_to!(@asks $f.outsides() -> Vec<dacapo_core::ServiceName>); };
    (@key_lifetime $f:ident) => {
        $crate::forward_to!(@asks $f.key_lifetime(outside: &dacapo_core::ServiceName) -> Option<std::time::Duration>);
    };
    (@holds_unauthorized $f:ident) => {
        $crate::forward_to!(@asks $f.holds_unauthorized(outside: &dacapo_core::ServiceName) -> bool);
    };
    (@header_names $f:ident) => {
        $crate::forward_to!(@asks $f.header_names(outside: &dacapo_core::ServiceName) -> $crate::outside::HeaderNames);
    };
    (@incarnation $f:ident) => { $crate::forward_to!(@asks $f.incarnation() -> u64); };
    (@catching_up $f:ident) => { $crate::forward_to!(@asks $f.catching_up() -> Option<$crate::CatchingUp>); };
    (@logs_replaced $f:ident) => { $crate::forward_to!(@asks $f.logs_replaced() -> u64); };
    (@undeclared $f:ident) => { $crate::forward_to!(@asks $f.undeclared() -> Option<&str>); };
    (@failure $f:ident) => { $crate::forward_to!(@asks $f.failure() -> Option<$crate::outside::BusTooOld>); };
    (@failing_timers $f:ident) => { $crate::forward_to!(@asks $f.failing_timers() -> Vec<(&'static str, String)>); };
    (@has_personal_fields $f:ident) => { $crate::forward_to!(@asks $f.has_personal_fields() -> bool); };
    (@known_types $f:ident) => { $crate::forward_to!(@asks $f.known_types() -> $crate::KnownTypes); };
    (@has_read_models $f:ident) => { $crate::forward_to!(@asks $f.has_read_models() -> bool); };
    (@stale_read_model $f:ident) => { $crate::forward_to!(@asks $f.stale_read_model() -> Option<String>); };
    (@has_failing_read_model $f:ident) => { $crate::forward_to!(@asks $f.has_failing_read_model() -> bool); };
    (@check_invariants $f:ident) => { $crate::forward_to!(@asks $f.check_invariants()); };
    (@digest $f:ident) => { $crate::forward_to!(@asks $f.digest() -> u64); };
    (@keep_data_in $f:ident) => {
        $crate::forward_to!(@mutates $f.keep_data_in(directory: &$crate::read_model::DataDirectory));
    };
    (@note_headers $f:ident) => { $crate::forward_to!(@mutates $f.note_headers(id: u64, headers: $crate::RequestHeaders)); };
    // All others switch something on.
    (@$method:ident $f:ident) => { $crate::forward_to!(@mutates $f.$method()); };
}
