//! The attribute `#[boxed]`. The crate that awaits an `async fn` compiles it, with all that it calls. A function that
//! returns a boxed future is compiled once, by its own crate.

use proc_macro::TokenStream;
use quote::{ToTokens, format_ident, quote};
use syn::visit_mut::VisitMut;
use syn::{
    FnArg, ItemFn, Lifetime, Pat, PatIdent, Receiver, ReturnType, TypeReference, parse_quote,
};

/// Makes an `async fn` return a boxed future, which is `Send` unless the attribute is `#[boxed(?Send)]`.
///
/// All borrowed arguments get one lifetime. `async-trait` and `async-recursion` relate several in a `where` clause.
/// The compiler then cannot cache its proof that the state of a node is `Send`, which takes seconds for each function.
#[proc_macro_attribute]
pub fn boxed(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let mut function = syn::parse_macro_input!(function as ItemFn);
    let signature = &mut function.sig;
    assert!(signature.asyncness.take().is_some(), "#[boxed] is for async functions");
    assert!(signature.generics.params.is_empty(), "a generic function is compiled by its callers");
    signature.generics = parse_quote!(<'call>);
    OneLifetime.visit_signature_mut(signature);

    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => output.to_token_stream(),
    };
    let send = arguments.is_empty().then(|| quote!(+ Send));
    signature.output =
        parse_quote!(-> ::std::pin::Pin<Box<dyn Future<Output = #output> #send + 'call>>);

    let moves: Vec<_> = signature.inputs.iter_mut().enumerate().map(move_into_future).collect();
    let body = &function.block.stmts;
    let boxed = parse_quote!(Box::pin(async move { #(#moves)* #(#body)* }));
    function.block.stmts = vec![syn::Stmt::Expr(boxed, None)];
    function.into_token_stream().into()
}

/// Statements with which the future owns an argument until it ends, as that of an `async fn` does, also if it uses
/// only a part of the argument.
fn move_into_future((position, argument): (usize, &mut FnArg)) -> impl ToTokens + use<> {
    match argument {
        FnArg::Receiver(Receiver { self_token, .. }) => quote!(let _ = &#self_token;),
        FnArg::Typed(argument) => {
            if let Pat::Ident(PatIdent { ident, .. }) = &*argument.pat {
                return quote!(let _ = &#ident;);
            }
            let name = format_ident!("argument_{position}");
            let pattern = std::mem::replace(&mut *argument.pat, parse_quote!(#name));
            quote!(let _ = &#name; let #pattern = #name;)
        }
    }
}

/// Names the elided lifetimes of a signature `'call`. Those behind a reference outlive it anyway, and stay elided.
struct OneLifetime;

impl VisitMut for OneLifetime {
    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        if let Some((_, lifetime)) = &mut receiver.reference {
            lifetime.get_or_insert_with(|| parse_quote!('call));
        }
        self.visit_type_mut(&mut receiver.ty);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('call));
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('call);
        }
    }
}
