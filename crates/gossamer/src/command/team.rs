//! `gossamer team`: creates teams, and changes their repositories, quotas, members and bindings.

mod caches;

use std::collections::BTreeMap;

use anyhow::{Context as _, bail, ensure};
use gossamer_guards::Scope;
use gossamer_server::api::calls;
use serde_json::{Value, json};

use super::access_token;
use super::answer::{items, text};
use super::resource::{self, Fields, Resource};
use crate::api::{Answer, Api};
use crate::cli::{GuardFlags, Output, Team, TeamSet};
use crate::exit::{Class, Failure};
use crate::{names, print, size};

pub(super) async fn run(command: Team, api: &Api, output: Output) -> anyhow::Result<()> {
    let of = |team: &str| Resource::new(api, calls::TEAM, team);
    let team: Answer<Fields> = match command {
        Team::List => return list(api, output).await,
        Team::Delete { team, yes } => {
            let members = of(&team).read::<gossamer_server::api::TeamResource>().await?.typed.members.len();
            if !yes && members > 0 {
                let question = format!(
                    "Delete {team} with its {members} members, its webhooks, its guard and its robots' tokens?"
                );
                super::repo::catalog::confirm(&format!("the team {team}"), &question)?;
            }
            return resource::print_changes(&of(&team).delete().await?, false, output);
        }
        Team::Show { team } => of(&team).read().await?,
        Team::Create(options) => {
            let TeamSet { team, .. } = &options;
            let mut fields = Fields::new();
            let change = Change::read(api, &options).await?;
            fields.insert("repositories".to_owned(), json!(default_patterns(api, team).await?));
            change.apply(&mut fields)?;
            let created: Answer<Fields> = of(team).create(fields).await?;
            let patterns: Vec<_> =
                items(&created.json, "repositories").filter_map(Value::as_str).map(str::to_owned).collect();
            caches::warn_of_losses(api, &patterns).await;
            created
        }
        Team::Set { options, guard, remove } => return set(api, &options, &guard, remove, output).await,
        Team::Add { team, member, role } => {
            let add = |fields: &mut Fields| {
                members(fields).map(|all| drop(all.insert(member.clone(), role.as_str().into())))
            };
            of(&team).change(add).await?
        }
        Team::Remove { team, member } => {
            // An owner who leaves cannot list them afterwards.
            let before = access_token::of_team(api, &team).await.unwrap_or_default();
            let changed = of(&team).change(|fields| remove(fields, &team, &member)).await?;
            let tokens = access_token::of_team(api, &team).await.unwrap_or(before);
            access_token::warn_of_known(&tokens, &member);
            if pairs(&changed.json, "members").all(|(_, role)| role != "owner") {
                eprintln!("gossamer: {team} has no owner, so only an administrator can change its members");
            }
            changed
        }
        Team::Bind { team, robot, issuer, claims } => {
            let binding = json!({ "robot": own_name(&team, &robot), "issuer": issuer, "claims": parse_claims(&claims)? });
            of(&team).change(|fields| bind(fields, &team, &binding)).await?
        }
        Team::Unbind { team, robot } => {
            let unbind = |fields: &mut Fields| {
                let had_any = drop_bindings(fields, own_name(&team, &robot));
                ensure!(
                    had_any,
                    Failure::new(Class::NotFound, format!("{robot} has no binding in the team {team}"))
                );
                Ok(())
            };
            of(&team).change(unbind).await?
        }
    };
    team.print(output, |_| show(&team.json))
}

async fn set(
    api: &Api,
    options: &TeamSet,
    guard: &GuardFlags,
    remove: bool,
    output: Output,
) -> anyhow::Result<()> {
    let is_empty = options.quota.is_none() && options.own.is_empty() && options.disown.is_empty();
    ensure!(
        !is_empty || !guard.is_empty(),
        "name what to change: --quota, --own or --disown, or a guard such as --refuse"
    );
    if !guard.is_empty() {
        let guard = super::guard::set(api, &Scope::Team(&options.team).name(), guard, remove).await?;
        super::guard::warn_of_detours(api, &guard.name).await;
        if is_empty {
            return super::guard::print(&guard, output);
        }
    }
    let change = Change::read(api, options).await?;
    let resource = Resource::new(api, calls::TEAM, &options.team).with_query("warnings=true");
    let mut team = resource.change(|fields| change.apply(fields)).await?;
    let warnings = team.json.as_object_mut().and_then(|fields| fields.remove("warnings"));
    super::guard::warn(
        &serde_json::from_value::<Vec<String>>(warnings.unwrap_or_default()).unwrap_or_default(),
    );
    caches::warn_of_losses(api, &change.own).await;
    team.print(output, |_| show(&team.json))
}

/// What the core gives a new team.
async fn default_patterns(api: &Api, team: &str) -> anyhow::Result<Vec<String>> {
    let session = api.ask(calls::SESSION).await?.typed;
    // A core says it only to administrators.
    if session.team_patterns.is_empty() {
        return Ok(vec![format!("{team}/**"), format!("artifacts/*/{team}/**")]);
    }
    Ok(session.team_patterns.iter().map(|pattern| pattern.replace("{team}", team)).collect())
}

/// Whether a team with the pattern `owned` has all repositories of `pattern`.
fn covers(owned: &str, pattern: &str) -> bool {
    let Some((owned, pattern)) = owned.strip_suffix("/**").zip(pattern.strip_suffix("/**")) else {
        return false;
    };
    let is_same_kind = owned.starts_with("artifacts/") == pattern.starts_with("artifacts/");
    let mut components = pattern.split('/');
    let has_next = |owned: &str| {
        components.next().is_some_and(|component| match owned.strip_suffix('*') {
            Some(start) => component.starts_with(start),
            None => component == owned,
        })
    };
    is_same_kind && owned.split('/').all(has_next)
}

/// What `team create` and `team set` change.
struct Change {
    quota: Option<Value>,
    own: Vec<String>,
    disown: Vec<String>,
}

impl Change {
    async fn read(api: &Api, TeamSet { quota, own, disown, .. }: &TeamSet) -> anyhow::Result<Self> {
        let quota = match quota.as_deref() {
            None => None,
            Some("none") => Some(Value::Null),
            Some(quota) => Some(size::bytes(quota)?.into()),
        };
        Ok(Self { quota, own: owned(api, own).await?, disown: owned(api, disown).await? })
    }

    fn apply(&self, fields: &mut Fields) -> anyhow::Result<()> {
        fields.extend(self.quota.clone().map(|quota| ("quota_bytes".to_owned(), quota)));
        let patterns = fields
            .get_mut("repositories")
            .and_then(Value::as_array_mut)
            .context("the team has no repositories")?;
        for pattern in &self.disown {
            ensure!(
                patterns.iter().any(|owned| owned == pattern),
                "the team does not own {pattern}: see `gossamer team show`"
            );
            patterns.retain(|owned| owned != pattern);
        }
        for pattern in &self.own {
            if !patterns.iter().filter_map(Value::as_str).any(|owned| covers(owned, pattern)) {
                patterns.push(pattern.as_str().into());
            }
        }
        // The core would take an empty list for the default.
        ensure!(!patterns.is_empty(), "a team must own some repositories");
        Ok(())
    }
}

async fn owned(api: &Api, given: &[String]) -> anyhow::Result<Vec<String>> {
    names::patterns(api, &given.iter().map(|pattern| complete(pattern)).collect::<Vec<_>>()).await
}

/// A team owns a name with all that is below it.
pub(super) fn complete(pattern: &str) -> String {
    let start = if pattern.starts_with("*/") { "artifacts/" } else { "" };
    let end = if pattern.ends_with("/**") { "" } else { "/**" };
    format!("{start}{pattern}{end}")
}

fn members(fields: &mut Fields) -> anyhow::Result<&mut Fields> {
    fields.get_mut("members").and_then(Value::as_object_mut).context("the core's answer has no members")
}

fn own_name<'a>(team: &str, robot: &'a str) -> &'a str {
    robot.strip_prefix(&format!("robot/{team}/")).unwrap_or(robot)
}

fn remove(fields: &mut Fields, team: &str, member: &str) -> anyhow::Result<()> {
    if members(fields)?.remove(member).is_none() {
        let failure = Failure::new(Class::NotFound, format!("{member} is no member of the team {team}"));
        bail!(failure.advise(format!("Write the member as `gossamer team show {team}` lists it.")));
    }
    if let Some(robot) = member.strip_prefix(&format!("robot/{team}/")) {
        drop_bindings(fields, robot);
    }
    Ok(())
}

fn parse_claims(claims: &[String]) -> anyhow::Result<BTreeMap<&str, &str>> {
    let mut parsed = BTreeMap::new();
    for claim in claims {
        let (name, value) = claim.split_once('=').with_context(|| format!("write --claim {claim}=VALUE"))?;
        ensure!(
            parsed.insert(name, value).is_none(),
            "{name} is given twice: bind the robot once for each value"
        );
    }
    Ok(parsed)
}

fn bind(fields: &mut Fields, team: &str, binding: &Value) -> anyhow::Result<()> {
    members(fields)?.entry(format!("robot/{team}/{}", text(binding, "robot"))).or_insert("developer".into());
    let bindings = fields.entry("bindings").or_insert(json!([]));
    let bindings = bindings.as_array_mut().context("the core's answer has no list of bindings")?;
    if !bindings.contains(binding) {
        bindings.push(binding.clone());
    }
    Ok(())
}

/// Returns whether the robot had any.
fn drop_bindings(fields: &mut Fields, robot: &str) -> bool {
    let Some(bindings) = fields.get_mut("bindings").and_then(Value::as_array_mut) else { return false };
    let before = bindings.len();
    bindings.retain(|binding| text(binding, "robot") != robot);
    bindings.len() < before
}

fn repositories(team: &Value) -> String {
    let shown = |pattern: &str| match pattern.strip_prefix("artifacts/*/") {
        Some(name) => format!("*/{}", name.trim_end_matches("/**")),
        None => names::short(pattern).to_owned(),
    };
    items(team, "repositories").filter_map(Value::as_str).map(shown).collect::<Vec<_>>().join(", ")
}

fn quota(team: &Value) -> String {
    team.get("quota_bytes").and_then(Value::as_u64).map_or("none".to_owned(), size::text)
}

fn pairs<'a>(value: &'a Value, key: &str) -> impl Iterator<Item = (&'a String, &'a str)> {
    let all = value.get(key).and_then(Value::as_object).into_iter().flatten();
    all.map(|(name, value)| (name, value.as_str().unwrap_or_default()))
}

fn show(team: &Value) {
    println!("team {}\n  owns   {}\n  quota  {}", text(team, "name"), repositories(team), quota(team));
    let members: Vec<_> =
        pairs(team, "members").map(|(member, role)| [member.clone(), role.to_owned()]).collect();
    if !members.is_empty() {
        println!();
        print::table(["MEMBER", "ROLE"], &members);
    }
    let row = |binding: &Value| {
        let claims: Vec<_> =
            pairs(binding, "claims").map(|(name, value)| format!("{name}={value}")).collect();
        [text(binding, "robot"), text(binding, "issuer"), claims.join(" ")]
    };
    let bindings: Vec<_> = items(team, "bindings").map(row).collect();
    if !bindings.is_empty() {
        println!();
        print::table(["ROBOT", "ISSUER", "CLAIMS"], &bindings);
    }
}

async fn list(api: &Api, output: Output) -> anyhow::Result<()> {
    api.ask(calls::TEAMS.untyped()).await?.print(output, |all: &Value| {
        let row = |team| {
            [text(team, "name"), repositories(team), quota(team), pairs(team, "members").count().to_string()]
        };
        print::table(["TEAM", "OWNS", "QUOTA", "MEMBERS"], &items(all, "teams").map(row).collect::<Vec<_>>());
    })
}

#[cfg(test)]
mod tests {
    use super::covers;

    #[test]
    fn a_pattern_covers_itself_and_narrower_ones() {
        let names = "artifacts/*/shop-*/**";
        for pattern in
            [names, "artifacts/npm/shop-eu/**", "artifacts/*/shop-e*/**", "artifacts/npm/shop-a/b/**"]
        {
            assert!(covers(names, pattern), "{pattern}");
        }
        for pattern in ["artifacts/npm/shop/**", "artifacts/npm/shop*/**", "artifacts/npm/**", "shop-eu/**"] {
            assert!(!covers(names, pattern), "{pattern}");
        }
        assert!(!covers("artifacts/npm/shop/**", "artifacts/*/shop/**"));
        assert!(!covers("a*/**", "artifacts/npm/shop/**"));
    }
}
