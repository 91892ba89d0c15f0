//! The macro that embeds the migrations cannot ask to be run again when one is added.

fn main() {
    println!("cargo::rerun-if-changed=migrations");
}
