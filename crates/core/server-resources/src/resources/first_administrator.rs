//! `access.first_password_file`: gives a registry without users an administrator who can log in.

use std::io;
use std::path::Path;

use gossamer_access::accounts::Name;
use gossamer_access::password::HashedPassword;
use gossamer_disk::Readers;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api;
use gossamer_server_base::info;

use super::view::View;
use super::{Error, Kind, Request, Resources};

const USER: &str = "admin";
/// The name of the group, and of its rule.
const GROUP: &str = "admins";
const PASSWORD_BYTES: usize = 12;

impl Resources {
    pub(super) async fn add_first_administrator(&self) -> Result<(), Error> {
        let settings = self.access.settings();
        let Some(file) = &settings.first_password_file else { return Ok(()) };
        if !self.read(|view| is_without_users(&view)).await? {
            return Ok(());
        }
        let user = settings.first_user.as_deref().unwrap_or(USER);
        user.parse::<Name>().map_err(|error| Error::invalid(format!("first_user: {error}")))?;
        let password =
            password(file).map_err(|error| Error::invalid(format!("{}: {error}", file.display())))?;
        let (hash, is_temporary) = match password.parse::<HashedPassword>() {
            Ok(lasting) => (lasting, false),
            Err(_) => (self.hash(password).await?, true),
        };
        self.change(Request::of(&Principal::Core), &|draft, _| {
            // Another core may have been quicker.
            if is_without_users(&draft.view()) {
                draft.add_first_user(user, GROUP, &hash, is_temporary);
                draft.put_rule(&administrators_rule())?;
            }
            Ok(())
        })
        .await?;
        if is_temporary {
            info!(user, file = %file.display(), "Created the first user, whose temporary password is in this file");
        }
        Ok(())
    }
}

/// The rule that allows the group `admins` everything.
pub fn administrators_rule() -> api::RuleResource {
    let mut rule = api::RuleResource::default();
    rule.name = GROUP.to_owned();
    rule.principals = vec![format!("group/{GROUP}")];
    rule.repositories = vec!["**".to_owned()];
    rule.actions = ["*", "administer", "deploy"].map(str::to_owned).into();
    rule
}

/// Also without one who was deleted.
fn is_without_users(view: &View<'_>) -> bool {
    view.state.of_kind(Kind::User).next().is_none() && view.state.entry(Kind::Rule, GROUP).is_none()
}

fn password(file: &Path) -> io::Result<String> {
    match gossamer_disk::text::read_value(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        read => return read,
    }
    let password =
        gossamer_server_base::random::hex(PASSWORD_BYTES).ok_or(io::Error::other("no random numbers"))?;
    gossamer_disk::replace(file, format!("{password}\n").as_bytes(), Readers::Owner)?;
    Ok(password)
}
