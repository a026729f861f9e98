//! What the admin API does with resources, and who may read which.

use gossamer_access::KnownUser;
use gossamer_access::accounts::{Account, Accounts};
use gossamer_access::password::{HashedPassword, Scheme};
use gossamer_server_access::access::settings::Right;
use gossamer_server_access::access::teams::Role;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::api;
use serde_json::{Map, Value};
use tokio::task::spawn_blocking;

use super::users::Passwords;
use super::view::View;
use super::{Document, Error, Kind, Request, Resources};

// === reading ===

impl Resources {
    /// Observers see everything, and members their teams.
    pub async fn list(&self, principal: &Principal, kind: Kind) -> Result<Vec<Document>, Error> {
        let is_observer = self.require_reader(principal, kind).await?;
        let mut documents = self.read(|view| view.documents(kind)).await?;
        documents.retain(|team| is_observer || self.access.role_in(principal, team.name()).is_some());
        Ok(documents)
    }

    /// A team does not exist for those who may not see it.
    pub async fn get(&self, principal: &Principal, kind: Kind, name: &str) -> Result<Document, Error> {
        let is_observer = self.require_reader(principal, kind).await?;
        let document = self.read(|view| view.document(kind, name)).await?;
        let may_see = is_observer || self.access.role_in(principal, name).is_some();
        document.filter(|_| may_see).ok_or_else(|| Error::unknown(kind, name))
    }

    /// What the catalog defines and the principal may see, in the form that [`apply`](Self::apply) takes.
    pub async fn export(&self, principal: &Principal) -> Result<Value, Error> {
        let is_observer = self.require_reader(principal, Kind::Team).await?;
        let all = self.read(|view| Kind::ALL.map(|kind| (kind, view.catalog_documents(kind)))).await?;
        let mut exported = Map::new();
        for (kind, mut documents) in all {
            let is_own =
                |team: &Document| kind == Kind::Team && self.access.role_in(principal, team.name()).is_some();
            documents.retain(|document| is_observer || is_own(document));
            if !documents.is_empty() {
                exported
                    .insert(format!("{}s", kind.word()), documents.iter().map(Document::written).collect());
            }
        }
        Ok(exported.into())
    }

    /// Returns whether the principal sees all resources.
    async fn require_reader(&self, principal: &Principal, kind: Kind) -> Result<bool, Error> {
        let is_observer = self.access.may_observe(principal).await;
        if !is_observer && (kind != Kind::Team || principal.is_anonymous()) {
            return Err(Error::Forbidden(Missing::new(principal, Action::Administer, None).to_string()));
        }
        Ok(is_observer)
    }

    async fn read<T>(&self, read: impl FnOnce(View<'_>) -> T) -> Result<T, Error> {
        let state = self.refresh().await?;
        Ok(read(View { state: &state, files: &self.access.files() }))
    }
}

// === changing ===

impl Resources {
    /// Creates or replaces a resource, and returns it as it is then.
    pub async fn put(&self, principal: &Principal, mut wanted: Document) -> Result<Document, Error> {
        if let Document::User(user) = &mut wanted
            && let Some(password) = user.password.take()
            && self.access.may_everywhere(principal, Action::Administer).await
        {
            if user.password_hash.is_some() {
                return Err(Error::invalid("give password or password_hash, not both"));
            }
            user.password_hash = Some(self.hash(password).await?.as_str().to_owned());
        }
        let request = Request { principal, is_dry_run: false };
        self.change(request, &|draft, caller| draft.put(caller, &wanted, Passwords::Replace)).await?;
        let (kind, name) = (wanted.kind(), wanted.name());
        self.read(|view| view.document(kind, name)).await?.ok_or_else(|| Error::unknown(kind, name))
    }

    pub async fn delete(
        &self,
        principal: &Principal,
        kind: Kind,
        name: &str,
    ) -> Result<api::ResourceChanges, Error> {
        self.change(Request { principal, is_dry_run: false }, &|draft, caller| {
            draft.delete(caller, kind, name)
        })
        .await
    }

    /// Makes all the changes, or none.
    pub async fn apply(
        &self,
        principal: &Principal,
        call: api::ApplyResources,
    ) -> Result<api::ResourceChanges, Error> {
        if let Some(user) = call.resources.users.iter().find(|user| user.password.is_some()) {
            let advice =
                "keep passwords out of files: give password_hash, or use `gossamer user passwd` afterwards";
            return Err(Error::invalid(advice).about(Kind::User, &user.name));
        }
        let (wanted, prune) = (Document::all(call.resources), call.prune);
        let request = Request { principal, is_dry_run: call.dry_run };
        self.change(request, &|draft, caller| draft.apply(caller, &wanted, prune)).await
    }

    /// Moves the users of the core's accounts file into the catalog, or copies those of another file.
    pub async fn import(
        &self,
        principal: &Principal,
        call: api::ImportUsers,
    ) -> Result<api::ResourceChanges, Error> {
        let given = call.accounts.as_ref().map(|text| Accounts::parse(text.as_bytes())).transpose();
        let given = given.map_err(|error| Error::invalid(format!("the accounts: {error}")))?;
        let request = Request { principal, is_dry_run: call.dry_run };
        self.change(request, &|draft, caller| {
            caller.require_administrator("import users")?;
            let accounts: Vec<Account> = match &given {
                Some(given) => given.iter().cloned().collect(),
                None if draft.files.settings.accounts.is_none() => {
                    return Err(Error::invalid("the core has no accounts file: name one with --accounts"));
                }
                None => draft.files.accounts.values().map(|account| Account::clone(account)).collect(),
            };
            accounts.iter().for_each(|account| draft.import_user(account, false));
            Ok(())
        })
        .await
    }

    pub(super) async fn move_first_user(&self) -> Result<(), Error> {
        let Some(name) = self.access.settings().first_user.clone() else { return Ok(()) };
        self.change(Request { principal: &Principal::Core, is_dry_run: false }, &|draft, _| {
            let is_known = draft.view().state.entry(Kind::User, &name).is_some();
            if let Some(account) = draft.files.accounts.get(&name).filter(|_| !is_known) {
                draft.import_user(account, true);
            }
            Ok(())
        })
        .await
        .map(drop)
    }

    /// `known` is the user whose present password was checked.
    pub async fn change_password(
        &self,
        known: &KnownUser,
        call: api::ChangePassword,
    ) -> Result<api::ResourceChanges, Error> {
        if call.new_password == call.password {
            return Err(Error::invalid("the new password is the old one"));
        }
        let hash = self.hash(call.new_password).await?;
        let principal =
            self.access.account(&call.name).ok_or_else(|| Error::unknown(Kind::User, &call.name))?;
        let request = Request { principal: &principal, is_dry_run: false };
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
        self.change(Request { principal, is_dry_run: false }, &|draft, caller| {
            caller.require_owner(team)?;
            draft.add_robot(team, robot, role)
        })
        .await
        .map(drop)
    }

    async fn hash(&self, password: String) -> Result<HashedPassword, Error> {
        let _alone = self.hashing.lock().await;
        let hashed = spawn_blocking(move || HashedPassword::of(&password, Scheme::Argon2id)).await;
        hashed.map_err(|_| Error::Stopping)?.map_err(Error::invalid)
    }
}
