//! Where a plugin's clients put their token besides `Authorization`, as the data of its policy declare it. Pure.

use serde::Deserialize;
use serde_json::Value;

/// The key in a policy's data.
const KEY: &str = "dev.gossamer.token";

/// The value of `dev.gossamer.token`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenPlaces {
    pub header: Option<String>,
    /// The segment of a path that the token follows.
    after_segment: Option<String>,
}

/// A path that has a token.
#[derive(Debug, PartialEq, Eq)]
pub struct TokenInPath<'a> {
    pub segment: &'a str,
    pub token: &'a str,
    /// The path without both.
    pub rest: String,
}

impl TokenPlaces {
    pub(crate) fn of_data(data: &Value) -> Result<Option<Self>, String> {
        let read = |written| Self::read(written).map_err(|reason| format!("{KEY} in the data: {reason}"));
        data.get(KEY).map(read).transpose()
    }

    fn read(written: &Value) -> Result<Self, String> {
        let places = Self::deserialize(written).map_err(|error| error.to_string())?;
        let is_word = |text: &str| {
            !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        // Not one that browsers or proxies add by themselves, such as `Cookie`.
        let is_for_tokens =
            |name: &str| ["key", "token", "api"].iter().any(|word| name.to_lowercase().contains(word));
        if places.header.as_deref().is_some_and(|name| !is_word(name) || !is_for_tokens(name)) {
            return Err("the token's header must be a name with key, token or api in it, such as X-Api-Key"
                .to_owned());
        }
        if places.after_segment.as_deref().is_some_and(|segment| !is_word(segment)) {
            return Err("after_segment must be one word, such as t".to_owned());
        }
        Ok(places)
    }

    /// The token stands before the path of one of the plugin's repositories, as conda puts it, or right after that.
    pub fn in_path<'a>(&self, plugin: &str, path: &'a str) -> Option<TokenInPath<'a>> {
        let wanted = self.after_segment.as_deref()?;
        match *path.splitn(7, '/').collect::<Vec<_>>() {
            ["", segment, token, "artifacts", name, repository, ref below @ ..]
            | ["", "artifacts", name, repository, segment, token, ref below @ ..]
                if segment == wanted && name == plugin && repository != "api" =>
            {
                let rest = format!("/artifacts/{plugin}/{repository}/{}", below.concat());
                Some(TokenInPath { segment, token, rest })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_token_is_found_only_around_a_repository_of_the_plugin() {
        let places = TokenPlaces::read(&json!({ "after_segment": "t" })).unwrap();
        for path in ["/t/secret/artifacts/conda/team/t/b/c", "/artifacts/conda/team/t/secret/t/b/c"] {
            let rest = "/artifacts/conda/team/t/b/c".to_owned();
            assert_eq!(
                places.in_path("conda", path),
                Some(TokenInPath { segment: "t", token: "secret", rest })
            );
        }
        for path in
            ["/artifacts/npm/team/t/a/b", "/t/a/artifacts/conda/api/v1", "/artifacts/conda/t/a/b", "/t/a/v2/"]
        {
            assert_eq!(places.in_path("conda", path), None, "{path}");
        }
        for written in
            [json!({ "header": "Cookie" }), json!({ "after_segment": "/t/" }), json!({ "query": "t" })]
        {
            assert!(TokenPlaces::read(&written).is_err(), "{written}");
        }
    }
}
