//! The attribute `#[testkit::test]`. Rust allows an attribute to be defined only in a crate of its own.

use proc_macro::TokenStream;
use quote::quote;
use syn::{Ident, ItemFn, parse_macro_input};

/// Makes a test of an `async fn(PgPool)`. The argument is the `testkit::harness::Layout` of its database, as in
/// `#[testkit::test(OwnSchema)]`.
#[proc_macro_attribute]
pub fn test(layout: TokenStream, function: TokenStream) -> TokenStream {
    let layout = parse_macro_input!(layout as Ident);
    let mut function = parse_macro_input!(function as ItemFn);
    let attributes = std::mem::take(&mut function.attrs);
    let name = &function.sig.ident;
    quote! {
        #[::core::prelude::v1::test]
        #(#attributes)*
        fn #name() {
            #[allow(clippy::unused_async, reason = "a test may need a pool without sending a query")]
            #function
            ::testkit::harness::run(::testkit::harness::Layout::#layout, |db| Box::pin(#name(db)));
        }
    }
    .into()
}
