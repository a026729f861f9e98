//! The changes that the admin API makes to resources.

use gossamer_access::KnownUser;
use gossamer_access::accounts;
use gossamer_access::password::{CHARACTERS_MIN, HashedPassword, Scheme, is_short};
use gossamer_node::Chain;
use gossamer_registry::management::{HistoryEntry, ResourceChange};
use gossamer_server_access::access::settings::Right;
use gossamer_server_access::access::teams::Role;
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::api;
use gossamer_server_base::warn;
use time::OffsetDateTime;
use tokio::task::spawn_blocking;

use super::repositories::{Repository, is_of_format};
use super::writing::{PutOptions, Writing};
use super::{ATTEMPTS_MAX, Client, Document, Error, Kind, Request, Resources, history_entry};

impl Resources {
    /// Creates or replaces a resource, and returns it as it is then, with warnings.
    pub async fn put(
        &self,
        client: &dyn Client,
        mut wanted: Document,
        options: PutOptions,
    ) -> Result<(Document, Vec<String>), Error> {
        let PutOptions { create: creates, force } = options;
        if let Document::User(user) = &mut wanted
            && let Some(password) = user.password.take()
            && self.access.may_everywhere(client.principal(), Action::Administer).await
        {
            if user.password_hash.is_some() {
                return Err(Error::invalid("give password or password_hash, not both"));
            }
            user.password_hash = Some(self.hash(password).await?.as_str().to_owned());
        }
        if wanted.has_secret() {
            self.store_keys().await?;
        }
        let guard = take_guard(&mut wanted)?;
        let kind = wanted.kind();
        let name = wanted.name();
        // A name alone that resets nothing can only be meant to create the repository.
        let is_only_name = guard.is_none()
            && wanted.is_only_name()
            && self.read(|view| view.document(kind, name).is_none()).await?;
        let writing = Writing::Put(PutOptions { create: creates || is_only_name, force });
        let all: Vec<_> = [wanted.clone()].into_iter().chain(guard.clone()).collect();
        let report = self.write(client, &all, writing).await?;
        let document = if kind == Kind::Repository {
            if creates && is_of_format(name) && !self.has_parts(name).await? {
                let reason = "it was deleted meanwhile, or its plugin takes no settings, so the repository begins with its first upload";
                return Err(Error::Conflict(reason.to_owned()).about(kind, name));
            }
            let mut repository = self.shown_repository(client, name).await?;
            if let Some(guard) = guard {
                let stored = self.whole_guard(client, guard.name()).await?;
                repository.guard = stored.as_guard().cloned().map(Box::new);
            }
            Document::Repository(repository)
        } else if kind == Kind::Guard {
            self.whole_guard(client, name).await?
        } else {
            self.read(|view| view.document(kind, name)).await?.ok_or_else(|| Error::unknown(kind, name))?
        };
        Ok((document, report.notes))
    }

    pub async fn delete(
        &self,
        client: &dyn Client,
        kind: Kind,
        name: &str,
    ) -> Result<api::ResourceChanges, Error> {
        if kind == Kind::User {
            return self.delete_user(client.principal(), name).await;
        } else if kind == Kind::Repository {
            return self.write(client, &[Repository::unset(name)], Writing::Put(PutOptions::default())).await;
        } else if kind == Kind::Guard {
            return self
                .write(
                    client,
                    &[Document::Guard(Box::new(api::GuardResource::empty(name)))],
                    Writing::Put(PutOptions::default()),
                )
                .await;
        }
        self.change(Request::of(client.principal()), &|draft, caller| draft.delete(caller, kind, name)).await
    }

    /// Makes one step of a plugin's rollout, and returns the plugin as it is then.
    pub async fn roll_out(
        &self,
        principal: &Principal,
        name: &str,
        call: &api::PluginRollout,
    ) -> Result<Document, Error> {
        self.require_runner_of_code(principal).await?;
        if call.next.as_ref().is_some_and(|next| !next.secret_values.is_empty()) {
            self.store_keys().await?;
        }
        self.change(Request::of(principal), &|draft, caller| draft.roll_out(caller, name, call)).await?;
        self.get(principal, Kind::Plugin, name).await
    }

    /// Copies the users of a file in the format of htpasswd.
    pub async fn import(
        &self,
        principal: &Principal,
        call: api::ImportUsers,
    ) -> Result<api::ResourceChanges, Error> {
        let given = accounts::parse(&call.accounts)
            .map_err(|error| Error::invalid(format!("the accounts: {error}")))?;
        let request = Request { is_dry_run: call.dry_run, ..Request::of(principal) };
        self.change(request, &|draft, caller| {
            caller.require_administrator("import users")?;
            given.iter().for_each(|account| draft.import_user(account));
            Ok(())
        })
        .await
    }

    /// `known` is the user whose present password was checked.
    pub async fn change_password(
        &self,
        known: &KnownUser,
        call: api::ChangePassword,
    ) -> Result<api::ResourceChanges, Error> {
        if call.new_password == call.password {
            return Err(Error::invalid("the new password is the old one"));
        } else if is_short(&call.new_password) {
            return Err(Error::invalid(format!("choose a password of at least {CHARACTERS_MIN} characters")));
        }
        let hash = self.hash(call.new_password).await?;
        let principal =
            self.access.account(&call.name).ok_or_else(|| Error::unknown(Kind::User, &call.name))?;
        let request = Request::of(&principal);
        self.change(request, &|draft, _| draft.change_password(&known.account, &hash)).await
    }

    /// Makes sure that the team has this robot, in a role that has these rights.
    pub async fn add_robot(
        &self,
        principal: &Principal,
        team: &str,
        robot: &str,
        rights: &[String],
    ) -> Result<(), Error> {
        let mut role = Role::Reader;
        for word in rights {
            let needed = Right::from_word(word).and_then(Role::needed_for);
            role = role.max(
                needed
                    .ok_or_else(|| Error::invalid(format!("no role in a team has the right {word:.40}")))?,
            );
        }
        self.change(Request::of(principal), &|draft, caller| {
            caller.require_owner(team)?;
            draft.add_robot(team, robot, role)
        })
        .await
        .map(drop)
    }

    /// Adds the creation or revocation of a token to the activity of its robot's team. The audit log has it in any case.
    pub async fn record_token(&self, by: &Principal, action: &str, token: &api::AccessToken) {
        let Some((team, _)) = token.owner.strip_prefix("robot/").and_then(|name| name.split_once('/')) else {
            return;
        };
        let mut change = api::ResourceChange::default();
        change.action = action.to_owned();
        change.kind = "access-token".to_owned();
        change.name = format!("{}/{}", token.owner, token.name);
        let entry = history_entry(&change, Some(team.to_owned()), by, OffsetDateTime::now_utc());
        if let Err(error) = self.append(entry).await {
            warn!(error = %Chain(&error), "Cannot add an access token to a team's activity");
        }
    }

    pub(super) async fn append(&self, entry: HistoryEntry) -> Result<(), Error> {
        for _ in 0..ATTEMPTS_MAX {
            let expected = self.registry.resources_version().await?;
            let change = ResourceChange { expected, writes: Vec::new(), history: vec![entry.clone()] };
            if self.registry.change_resources(change).await? {
                return Ok(());
            }
        }
        Err(Error::contended())
    }

    pub(super) async fn hash(&self, password: String) -> Result<HashedPassword, Error> {
        let _alone = self.hashing.lock().await;
        let hashed = spawn_blocking(move || HashedPassword::of(&password, Scheme::Argon2id)).await;
        hashed.map_err(|_| Error::Stopping)?.map_err(Error::invalid)
    }
}

/// The guard that is written together with the settings of a repository.
fn take_guard(wanted: &mut Document) -> Result<Option<Document>, Error> {
    let Document::Repository(repository) = wanted else { return Ok(None) };
    let Some(mut guard) = repository.guard.take() else { return Ok(None) };
    let name = &repository.name;
    if guard.name.is_empty() {
        guard.name.clone_from(name);
    } else if guard.name != *name && guard.name != format!("{name}/**") {
        return Err(Error::invalid(format!(
            "its guard must be named {name:.255}, or {name:.255}/** for a cache or a group"
        )));
    }
    Ok(Some(Document::Guard(guard)))
}
