//! Sends a request such as an audit to each upstream of a group, about the names that it may hear of.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use serde_json::Value;

use super::member::Member;
use super::{Group, as_plugin};
use crate::host::proxy::{NEEDS_MAX, Relayed, several_in_relay, too_many_needs};
use crate::host::store::Repository;
use crate::{Document, Error, Fetch, Fetched, File, Need, Result, Upstream};

/// The names that one upstream is asked about.
struct Share<'a> {
    member: &'a Member,
    names: BTreeSet<String>,
}

impl Group {
    pub(in crate::host) async fn relay(&self, relayed: &Relayed) -> Result<Document> {
        as_plugin(async {
            let choice = self.choose("").await?;
            let readable = choice.upstreams.iter().filter(|member| choice.may_read(member));
            let mut shares: Vec<_> =
                readable.map(|member| Share { member, names: BTreeSet::new() }).collect();
            let url =
                shares.first().and_then(|share| share.member.settings.upstream.clone()).unwrap_or_default();
            let mut all = Upstream { url, options: self.host.options(&self.settings), ..Upstream::default() };
            for _ in 0..=NEEDS_MAX {
                let need = match relayed.call(&self.host, all.clone()).await {
                    Err(Error::Needs(need)) => *need,
                    result => return result,
                };
                match need {
                    Need::Public(names) => {
                        self.share_out(names, &mut shares).await?;
                        all.public = Some(shares.iter().flat_map(|share| share.names.clone()).collect());
                    }
                    Need::FetchAll(_) => return Err(several_in_relay()),
                    Need::Fetch(fetch) => {
                        let answer = self.ask_each(relayed, &all, &shares).await?;
                        all.fetched.insert(fetch.url, answer);
                    }
                }
            }
            Err(too_many_needs())
        })
        .await
    }

    /// Those that an upstream may supply, or that no member has published.
    pub(in crate::host) async fn public_among(&self, packages: BTreeSet<String>) -> Result<BTreeSet<String>> {
        as_plugin(async {
            let names = self.names().await?;
            let mut public = BTreeSet::new();
            for package in packages {
                let choice = self.choose_among(&package, &names).await?;
                if !choice.upstreams.is_empty() || choice.publications.is_empty() {
                    public.insert(package);
                }
            }
            Ok(public)
        })
        .await
    }

    /// The members whose own files the group serves under this name.
    pub(in crate::host) async fn publishers(&self, package: &str) -> Result<Vec<Repository>> {
        Ok(self.choose(package).await?.owners.iter().map(|owner| owner.repository.clone()).collect())
    }

    /// The first package that is neither published nor reserved here, and that no upstream supplies.
    pub(in crate::host) async fn first_without_source(
        &self,
        packages: Vec<String>,
    ) -> Result<Option<String>> {
        as_plugin(async {
            let names = self.names().await?;
            for package in packages {
                let choice = self.choose_among(&package, &names).await?;
                let is_reserved = self.members.iter().any(|member| member.reserves(&package));
                if choice.upstreams.is_empty() && choice.publications.is_empty() && !is_reserved {
                    return Ok(Some(package));
                }
            }
            Ok(None)
        })
        .await
    }

    /// Each upstream is asked unless one of the `searched` names must not go there. Of a package that several find, the
    /// first counts.
    pub(in crate::host) async fn search_upstreams(
        &self,
        searched: &[String],
        view: &Value,
    ) -> Result<Vec<File>> {
        as_plugin(async {
            let names = self.names().await?;
            let all = self.choose_among("", &names).await?;
            let mut asked: Vec<_> =
                all.upstreams.iter().copied().filter(|member| all.may_read(member)).collect();
            for name in searched {
                let allowed = self.choose_among(name, &names).await?.upstreams;
                // A word need not be a name that an inclusion is for.
                asked.retain(|member| {
                    allowed.contains(member) || (!member.admits(name) && !allowed.is_empty())
                });
            }
            let searches: Vec<_> = asked.iter().map(|member| self.search_at(member, view)).collect();
            let mut seen = BTreeSet::new();
            let mut found = Vec::new();
            for (member, files) in asked.iter().zip(try_join_all(searches).await?) {
                for file in files {
                    let may_supply =
                        self.choose_among(&file.package, &names).await?.upstreams.contains(member);
                    if may_supply && seen.insert(file.package.clone()) {
                        found.push(file);
                    }
                }
            }
            Ok(found)
        })
        .await
    }

    async fn search_at(&self, member: &Member, view: &Value) -> Result<Vec<File>> {
        Ok(self.remote(member).await?.search(view.clone()).await)
    }

    async fn share_out(&self, packages: Vec<String>, shares: &mut [Share<'_>]) -> Result<()> {
        let names = self.names().await?;
        for package in packages {
            let choice = self.choose_among(&package, &names).await?;
            // A result without it would pass for a clean one.
            choice.require_source()?;
            if !choice.upstreams.is_empty() && !choice.upstreams.iter().any(|member| choice.may_read(member))
            {
                return Err(choice.hidden());
            }
            let source = choice.recorded.upstream().filter(|source| choice.upstreams.contains(source));
            for member in choice.upstreams {
                // An offline member fails the audit of each name that may be its own.
                if member.settings.is_offline() && source.is_some_and(|source| source != member) {
                    continue;
                }
                if let Some(share) = shares.iter_mut().find(|share| share.member == member) {
                    share.names.insert(package.clone());
                }
                // The names of a vendor are not for a public registry.
                if member.is_limited() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// The answers as one. A vendor need not know such a request, but None is the result if a name went to upstreams for
    /// all names, and none of those knows it.
    async fn ask_each(
        &self,
        relayed: &Relayed,
        all: &Upstream,
        shares: &[Share<'_>],
    ) -> Result<Option<Fetched>> {
        let mut sum: Option<Fetched> = None;
        let mut open: BTreeSet<_> =
            shares.iter().filter(|it| !it.member.is_limited()).flat_map(|it| &it.names).collect();
        let has_online = shares.iter().any(|share| !share.member.settings.is_offline());
        for Share { member, names } in shares {
            let is_offline = member.settings.is_offline();
            if is_offline && has_online && names.is_empty() {
                continue;
            }
            let url = member.settings.upstream.clone().unwrap_or_default();
            let upstream = Upstream { url, public: Some(names.clone()), ..all.clone() };
            let Err(Error::Needs(need)) = relayed.call(&self.host, upstream).await else { continue };
            let Need::Fetch(fetch) = *need else { continue };
            if is_offline && !names.is_empty() {
                return Err(cannot_ask(member));
            }
            let remote = self.remote(member).await?;
            let Some(answer) = remote.relay(&Fetch { optional: true, ..fetch }, relayed).await? else {
                continue;
            };
            open.retain(|name| !names.contains(*name));
            sum = Some(match sum {
                Some(sum) => united(sum, &answer)?,
                None => answer,
            });
        }
        Ok(sum.filter(|_| open.is_empty()))
    }
}

/// The answers of the other upstreams would pass for the whole.
fn cannot_ask(member: &Member) -> Error {
    let name = member.name();
    let remedy = if member.settings.frozen {
        "`gossamer advisories add` gives audits a source of their own".to_owned()
    } else {
        format!("`gossamer repo set {name} --online` ends that")
    };
    Error::new(
        503,
        format!("{name} is offline, so its upstream cannot be asked about these packages; {remedy}"),
    )
}

fn united(first: Fetched, next: &Fetched) -> Result<Fetched> {
    let parse = |answer: &Fetched| {
        serde_json::from_slice(&answer.content)
            .map_err(|_| Error::new(502, "an upstream's answer is not JSON, so it cannot be merged"))
    };
    let mut sum = parse(&first)?;
    add(&mut sum, parse(next)?);
    Ok(Fetched { content: sum.to_string().into(), ..first })
}

/// Objects gain keys, and lists gain items. Of other values the first stays.
fn add(sum: &mut Value, more: Value) {
    match (sum, more) {
        (Value::Object(sum), Value::Object(more)) => {
            for (key, value) in more {
                add(sum.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(sum), Value::Array(mut more)) => {
            more.retain(|item| !sum.contains(item));
            sum.append(&mut more);
        }
        (sum @ Value::Null, more) => *sum = more,
        _ => {}
    }
}
