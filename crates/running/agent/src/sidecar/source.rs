//! Where a call to the program comes from. This is kept for every call, and read only after a crash.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::IpAddr;

use gossamer_format::CallOrigin;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Uri};
use percent_encoding::percent_decode_str;

use super::crashes::{Call, Key};

/// Cores set both, and remove what a client has sent.
const USER: HeaderName = HeaderName::from_static("gossamer-user");
const ADDRESS: HeaderName = HeaderName::from_static("x-forwarded-for");

const ANONYMOUS: &str = "anonymous";

/// The caller of what a format's host does outside of a client's request, such as retention.
const HOST: &str = "the sidecar";

/// Names are cut to this many characters, because clients choose them.
const NAME_LENGTH_MAX: usize = 200;

pub(super) enum Source {
    /// A request that is forwarded to the program.
    Request { method: Method, uri: Uri, caller: Option<HeaderValue> },
    /// A function of a format.
    Function { name: &'static str, origin: Option<CallOrigin> },
}

impl Source {
    pub(super) fn request(head: &Parts) -> Self {
        Self::Request { method: head.method.clone(), uri: head.uri.clone(), caller: caller(head).cloned() }
    }

    pub(super) fn call(&self) -> Call {
        match self {
            Self::Request { method, uri, caller } => request_call(method, uri, caller.as_ref()),
            Self::Function { name, origin: Some(CallOrigin::Request(head)) } => {
                Call { function: Some(*name), ..request_call(&head.method, &head.uri, caller(head)) }
            }
            Self::Function { name, origin: Some(CallOrigin::Repository(repository)) } => {
                host_call(name, repository)
            }
            Self::Function { name, origin: None } => host_call(name, "any repository"),
        }
    }
}

/// Anonymous clients differ only in their addresses.
fn caller(head: &Parts) -> Option<&HeaderValue> {
    let user = head.headers.get(USER).filter(|user| user.as_bytes() != ANONYMOUS.as_bytes());
    user.or_else(|| head.headers.get(ADDRESS))
}

fn request_call(method: &Method, uri: &Uri, caller: Option<&HeaderValue>) -> Call {
    let caller = caller.and_then(|caller| caller.to_str().ok()).unwrap_or(ANONYMOUS);
    let caller = match caller.parse::<IpAddr>() {
        Ok(address) => format!("{ANONYMOUS} at {address}"),
        Err(_) => cut(caller),
    };
    let method = match method.as_str() {
        // Programs answer both with the same code.
        "GET" | "HEAD" => "GET",
        usual @ ("PUT" | "POST" | "PATCH" | "DELETE") => usual,
        // A client can make up any number of them.
        _ => "other methods",
    };
    // The program takes `t%65am` for `team`.
    let path = percent_decode_str(uri.path()).decode_utf8_lossy();
    // `artifacts/PLUGIN/NAME`, as in the default policy and in formats.
    let segments: Vec<&str> = path.split('/').skip(1).take(3).collect();
    let key = Key { caller, repository: cut(&segments.join("/")), method: method.to_owned() };
    let mut target = DefaultHasher::new();
    path.hash(&mut target);
    uri.query().hash(&mut target);
    Call { key, target: target.finish(), function: None }
}

fn host_call(function: &'static str, repository: &str) -> Call {
    let key = Key { caller: HOST.to_owned(), repository: cut(repository), method: function.to_owned() };
    Call { key, target: 0, function: Some(function) }
}

fn cut(name: &str) -> String {
    // A decoded path may have line breaks, and `doctor` prints the name.
    name.chars().filter(|letter| !letter.is_control()).take(NAME_LENGTH_MAX).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use http::Request;

    use super::*;

    fn head(method: Method, path: &str, user: &str) -> Parts {
        let request = Request::builder().method(method).uri(path).header(USER, user);
        request.header(ADDRESS, "192.0.2.7").body(()).unwrap().into_parts().0
    }

    #[test]
    fn a_call_names_its_caller_repository_and_method() {
        for (user, caller) in [("user/ann", "user/ann"), ("anonymous", "anonymous at 192.0.2.7")] {
            let key = Source::request(&head(Method::HEAD, "/artifacts/notes/team/a/1?b", user)).call().key;
            assert_eq!([key.caller, key.repository, key.method], [caller, "artifacts/notes/team", "GET"]);
        }
    }

    #[test]
    fn the_spelling_of_a_path_makes_no_other_call() {
        let call = |path: &str| Source::request(&head(Method::PUT, path, "admin")).call();
        assert_eq!(call("/artifacts/notes/t%65am/%61"), call("/artifacts/notes/team/a"));
    }

    #[test]
    fn a_function_has_the_key_and_target_of_its_request() {
        let upload = |path: &str| head(Method::PUT, path, "admin");
        let request = Source::request(&upload("/artifacts/notes/team/a")).call();
        let origin = Some(CallOrigin::Request(Arc::new(upload("/artifacts/notes/team/a"))));
        let function = Source::Function { name: "inspect", origin }.call();
        assert_eq!(function, Call { function: Some("inspect"), ..request.clone() });
        let other = Source::request(&upload("/artifacts/notes/team/a?b")).call();
        assert!(other.key == request.key && other.target != request.target);
    }
}
