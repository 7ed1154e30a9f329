//! Attributes that make a function of `tests/it` a test, and name its tier. The function may be `async`, and returns
//! nothing or a `Result`.

use proc_macro::{TokenStream, TokenTree};

/// A test that shares its nodes with other tests, or needs none. `cargo test` runs it.
#[proc_macro_attribute]
pub fn api(arguments: TokenStream, function: TokenStream) -> TokenStream {
    register("Api", &arguments, function)
}

/// A test that needs nodes for itself. `cargo test` runs those with `#[tier::faults(default)]`.
#[proc_macro_attribute]
pub fn faults(arguments: TokenStream, function: TokenStream) -> TokenStream {
    register("Faults", &arguments, function)
}

/// A test that needs other programs or their packages.
#[proc_macro_attribute]
pub fn programs(arguments: TokenStream, function: TokenStream) -> TokenStream {
    register("Programs", &arguments, function)
}

/// A test that needs the files of published models.
#[proc_macro_attribute]
pub fn models(arguments: TokenStream, function: TokenStream) -> TokenStream {
    register("Models", &arguments, function)
}

/// A test that needs a browser.
#[proc_macro_attribute]
pub fn browser(arguments: TokenStream, function: TokenStream) -> TokenStream {
    register("Browser", &arguments, function)
}

fn register(tier: &str, arguments: &TokenStream, mut function: TokenStream) -> TokenStream {
    let is_default = match arguments.to_string().as_str() {
        "" => tier == "Api",
        "default" => true,
        other => panic!("a tier takes `default` or no argument, not `{other}`"),
    };
    let is_word = |token: &TokenTree| matches!(token, TokenTree::Ident(_));
    let words: Vec<_> =
        function.clone().into_iter().filter(is_word).map(|it| it.to_string()).collect();
    let name = words.iter().skip_while(|word| *word != "fn").nth(1).expect("a test is a function");
    let call = if words.iter().any(|word| word == "async") {
        format!("{name}()")
    } else {
        format!("async {{ {name}() }}")
    };
    let registration = format!(
        r#"inventory::submit!(crate::harness::Test {{
            tier: crate::harness::Tier::{tier},
            is_default: {is_default},
            path: concat!(module_path!(), "::{name}"),
            start: || crate::harness::script({call}),
        }});"#
    );
    function.extend(registration.parse::<TokenStream>().expect("the registration is Rust"));
    function
}
