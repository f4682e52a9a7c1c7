//! The payment provider.

fn main() {
    dacapo_example_shop::payments::main();
}
