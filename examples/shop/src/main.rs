//! The shop.

fn main() {
    dacapo_example_shop::main();
}
