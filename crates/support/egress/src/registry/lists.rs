//! Reads all pages of a registry's lists: repositories, tags and referrers.

use std::collections::{HashMap, HashSet};

use reqwest::header::LINK;
use reqwest::{Method, Response, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{ERROR_BYTES_MAX, RemoteRegistry};
use crate::{SendError, Status, read};

/// All pages of a list together: millions of names.
const LIST_BYTES_MAX: usize = 256 << 20;

impl RemoteRegistry {
    /// Fails if a 404 for this repository is the page of a proxy that has lost its route. A registry answers in JSON.
    pub async fn ensure_routed(&self, repository: &str) -> Result<(), SendError> {
        let answer =
            self.fetch(Method::GET, &format!("/v2/{repository}/tags/list?n=1"), |request| request).await?;
        if answer.status() != StatusCode::NOT_FOUND {
            return Ok(());
        }
        match read(answer, ERROR_BYTES_MAX).await?.trim_ascii().first() {
            None | Some(b'{') => Ok(()),
            Some(_) => Err(SendError::answer(
                &self.base,
                format!("its 404 for {repository} is not that of a registry"),
            )),
        }
    }

    /// What all pages of a list have under `key`, or the status with which the first was refused. Never a part of it.
    pub async fn list<T: DeserializeOwned>(
        &self,
        path: &str,
        key: &str,
    ) -> Result<Result<Vec<T>, StatusCode>, SendError> {
        let invalid =
            |why: String| SendError::answer(&self.base, format!("it is not a whole list of {key}: {why}"));
        let (mut items, mut asked, mut room) = (Vec::new(), HashSet::new(), LIST_BYTES_MAX);
        let mut path = path.to_owned();
        loop {
            let answer = self.fetch(Method::GET, &path, |request| request).await?;
            match (answer.status().is_success(), asked.len()) {
                (true, _) => {}
                (false, 0) => return Ok(Err(answer.status())),
                (false, pages) => {
                    return Err(invalid(format!("{} for page {}", Status::of(&answer), pages + 1)));
                }
            }
            let next = next_page(&answer);
            let content = read(answer, room).await?;
            room = room.saturating_sub(content.len() + path.len());
            asked.insert(path);
            let page = parse(&content, key).map_err(|error| invalid(error.to_string()))?;
            let is_empty = page.is_empty();
            items.extend(page);
            path = match next {
                Some(next) if !asked.contains(&next) => next,
                Some(_) if !is_empty => return Err(invalid("its pages lead in a circle".to_owned())),
                Some(_) | None => return Ok(Ok(items)),
            };
        }
    }
}

fn parse<T: DeserializeOwned>(page: &[u8], key: &str) -> serde_json::Result<Vec<T>> {
    let mut page: HashMap<String, Value> = serde_json::from_slice(page)?;
    // Some registries leave an empty list out, but an error with the status 200 has none of these.
    if ![key, "name", "schemaVersion"].iter().any(|key| page.contains_key(*key)) {
        return Err(serde::de::Error::custom("it is another document"));
    }
    serde_json::from_value::<Option<_>>(page.remove(key).unwrap_or_default()).map(Option::unwrap_or_default)
}

fn next_page(answer: &Response) -> Option<String> {
    let mut links = answer
        .headers()
        .get_all(LINK)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|text| text.split('<'));
    let (target, _) =
        links.find_map(|link| link.split_once('>').filter(|(_, relation)| relation.contains("next")))?;
    answer.url().join(target).ok().map(String::from)
}
