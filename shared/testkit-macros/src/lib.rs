//! The attribute `#[testkit::test]`. Rust allows an attribute to be defined only in a crate of its own.

use proc_macro::TokenStream;
use quote::quote;
use syn::parse::{Parse, ParseStream};
use syn::{Ident, ItemFn, Token, parse_macro_input};

mod keyword {
    syn::custom_keyword!(medium);
}

struct Arguments {
    layout: Ident,
    size: Option<keyword::medium>,
}

impl Parse for Arguments {
    fn parse(input: ParseStream) -> syn::Result<Self> {
        let layout = input.parse()?;
        let size = input.parse::<Option<Token![,]>>()?.map(|_| input.parse()).transpose()?;
        Ok(Self { layout, size })
    }
}

/// Makes a test of an `async fn(PgPool)`. The argument is the `testkit::harness::Layout` of its database, as in
/// `#[testkit::test(OwnSchema)]`.
///
/// `#[testkit::test(OwnSchema, medium)]` appends `::medium` to the test's name, since tests can be selected only by name.
#[proc_macro_attribute]
pub fn test(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let Arguments { layout, size } = parse_macro_input!(arguments);
    let mut function = parse_macro_input!(function as ItemFn);
    let attributes = std::mem::take(&mut function.attrs);
    let name = &function.sig.ident;
    let test = |test_name| {
        quote! {
            #[::core::prelude::v1::test]
            #(#attributes)*
            fn #test_name() {
                #[allow(clippy::unused_async, reason = "a test may need a pool without sending a query")]
                #function
                ::testkit::harness::run(::testkit::harness::Layout::#layout, |db| Box::pin(#name(db)));
            }
        }
    };
    let Some(size) = size else { return test(quote!(#name)).into() };
    let test = test(quote!(#size));
    quote!(mod #name { use super::*; #test }).into()
}
