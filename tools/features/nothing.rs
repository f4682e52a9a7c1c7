//! The target that cargo demands of every package. The manifest says what this package is for.
