//! Programs that `go install` builds from a module, so that one version of Go gives the same bytes on every machine.

mod failure;
mod group;
pub(crate) mod names;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use gossamer_egress::Fetch;
use tokio::process::Command;
use url::Url;

use self::group::Group;
use self::names::Revision;
use crate::credentials::Credentials;
use crate::{Error, Platform};

/// For one platform, with downloads. go itself waits for ever for a proxy that does not answer.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// The machine's settings that apply: where modules and toolchains come from, how they are checked and where they are kept.
const INHERITED: &str = "GOAUTH GOCACHE GOCACHEPROG GOINSECURE GOMODCACHE GONOPROXY GONOSUMDB GOPRIVATE GOPROXY GOSUMDB \
                         GOTOOLCHAIN GOVCS";

/// Variables that would change the program's bytes, or where it is written.
const REMOVED: &str = "GO386 GOAMD64 GOARCH GOARM GOARM64 GOBIN GOCOMPILEDEBUG GOEXPERIMENT GOFIPS140 GOFLAGS GOMIPS \
                       GOMIPS64 GOOS GOPPC64 GORISCV64 GOROOT_FINAL GOWASM GO_EXTLINK_ENABLED GO_LDSO";

/// How much of go's output is read. The longest is the list of a program's modules, with some 100 bytes for each.
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

/// Files in the scratch directory. Unlike pipes, they can be read although a process that hangs has them open.
const STDOUT: &str = "stdout";
const STDERR: &str = "stderr";

const OTHER_WAYS: &str = "get the built plugin with `gossamer plugin sync`, or lock this machine's build with \
                          `gossamer plugin install --update NAME`";

type Variables = BTreeMap<String, String>;

/// A main package at a version, for one platform.
#[derive(Debug)]
pub(crate) struct Build {
    /// The machine's `GOPROXY` if there is none.
    pub(crate) proxy: Option<Url>,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) package: String,
    /// A version, a branch, a commit or `latest`.
    pub(crate) query: String,
    /// What the lock has, which takes precedence.
    pub(crate) locked: Option<Revision>,
    pub(crate) platform: Platform,
    pub(crate) timeout: Duration,
    /// For messages.
    pub(crate) place: String,
}

// === impl Build ===

impl Build {
    /// Writes the program to the file `to` and returns what it was built from.
    pub(crate) async fn run(&self, to: &Path) -> Result<Revision, Error> {
        let scratch = tempfile::tempdir_in(to.parent().unwrap_or(Path::new(".")));
        let scratch = scratch.map_err(Error::files("write to", to))?;
        // Or a module further up would choose the toolchain.
        let module = scratch.path().join("go.mod");
        fs::write(&module, "module scratch\n").map_err(Error::files("write", &module))?;
        let Ok(built) = tokio::time::timeout(self.timeout, self.build(scratch.path())).await else {
            return Err(failure::timed_out(&self.place, self.timeout, &self.said(scratch.path())?));
        };
        let (program, revision) = built?;
        if let Some(locked) = self.locked.as_ref().filter(|locked| **locked != revision) {
            let reason = format!(
                "this machine built it from {revision}, but {locked} is locked; find out why, and then {OTHER_WAYS}"
            );
            return Err(Error::unsuitable(&self.place, reason));
        }
        fs::rename(program, to).map_err(Error::files("write", to))?;
        Ok(revision)
    }

    async fn build(&self, scratch: &Path) -> Result<(PathBuf, Revision), Error> {
        let variables = self.variables(scratch).await?;
        let version = self.locked.as_ref().map_or(&self.query, |locked| &locked.version);
        let target = format!("{}@{version}", self.package);
        let mut install = go(scratch, &variables);
        // go refuses GOBIN when it builds for another platform.
        install.args(["install", "-trimpath", &target]).env("GOPATH", scratch.join("path"));
        if let Platform::Of { os, arch } = &self.platform {
            install.env("GOOS", os).env("GOARCH", arch);
        }
        // go repeats no request, but it keeps the modules that it got.
        let mut retries = Fetch::PATIENT.retries();
        while let Err(error) = self.output(&mut install, scratch).await {
            if !matches!(error, Error::Download { .. }) || !retries.wait().await {
                return Err(error);
            }
        }
        let program = program_in(&scratch.join("path/bin"));
        let program = program.ok_or_else(|| Error::unsuitable(&self.place, "go has built no program"))?;
        let about =
            self.output(go(scratch, &variables).args(["version", "-m"]).arg(&program), scratch).await?;
        let revision = Revision::from_build_info(&about);
        let revision =
            revision.ok_or_else(|| Error::unsuitable(&self.place, "the program names no module"))?;
        Ok((program, revision))
    }

    /// The settings of the build. Those of `go env -w` are copied, because an empty variable cannot override one.
    async fn variables(&self, scratch: &Path) -> Result<Variables, Error> {
        let mut ask = go(scratch, &Variables::new());
        ask.args(["env", "-json", "GOVERSION"]).args(INHERITED.split_whitespace());
        let answer = self.output(&mut ask, scratch).await?;
        let mut variables: Variables = serde_json::from_str(&answer)
            .map_err(|_| Error::unsuitable(&self.place, "`go env -json` does not print Go's settings"))?;
        if variables.get("GOMODCACHE").is_none_or(String::is_empty) {
            return Err(Error::unsuitable(
                &self.place,
                "go has no module cache: set HOME, or GOMODCACHE and GOCACHE",
            ));
        }
        let present = variables.remove("GOVERSION").unwrap_or_default();
        variables.insert("GOENV".to_owned(), "off".to_owned());
        if let Some(proxy) = self.proxy_with_login()? {
            variables.insert("GOPROXY".to_owned(), proxy.into());
            // Or GOPRIVATE would lead past it.
            variables.insert("GONOPROXY".to_owned(), "none".to_owned());
        }
        if let Some(locked) = self.locked.as_ref().filter(|locked| locked.toolchain != present) {
            self.switch_toolchain(locked, &mut variables, scratch).await.map_err(|why| {
                let wanted = &locked.toolchain;
                let reason = format!(
                    "it is locked as built by {wanted}, and this machine has {present} ({why}); install {wanted}, \
                     {OTHER_WAYS}"
                );
                Error::unsuitable(&self.place, reason)
            })?;
        }
        Ok(variables)
    }

    /// Makes go use the locked toolchain, or says why it does not.
    async fn switch_toolchain(
        &self,
        locked: &Revision,
        variables: &mut Variables,
        scratch: &Path,
    ) -> Result<(), String> {
        let setting = variables.entry("GOTOOLCHAIN".to_owned()).or_default();
        let switched = locked.toolchain_setting(setting);
        *setting = switched.ok_or_else(|| format!("go does not switch to it with GOTOOLCHAIN={setting}"))?;
        let tried = self.output(go(scratch, variables).arg("version"), scratch).await;
        tried.map(drop).map_err(|error| self.said(scratch).unwrap_or_else(|_| error.to_string()))
    }

    fn login(&self) -> Option<(&str, &str)> {
        self.credentials.as_ref().map(|credentials| match credentials {
            Credentials::Token(token) => ("token", token.as_str()),
            Credentials::Password { user, password } => (user.as_str(), password.as_str()),
        })
    }

    fn proxy_with_login(&self) -> Result<Option<Url>, Error> {
        let mut proxy = self.proxy.clone();
        if let Some((proxy, (user, password))) = proxy.as_mut().zip(self.login()) {
            // `Url` would leave `%`, and the comma that separates proxies.
            let escape = |text: &str| {
                url::form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
            };
            let set = proxy.set_username(&escape(user)).and(proxy.set_password(Some(&escape(password))));
            set.map_err(|()| Error::unsuitable(&self.place, "its proxy takes no credentials"))?;
        }
        Ok(proxy)
    }

    /// Runs go and returns what it prints. If the future is dropped, go is killed with all that it has started.
    async fn output(&self, command: &mut Command, scratch: &Path) -> Result<String, Error> {
        let create = |name| File::create(scratch.join(name)).map_err(Error::files("write to", scratch));
        let group = Group::start()?;
        command.stdout(create(STDOUT)?).stderr(create(STDERR)?).process_group(group.id());
        let status = command.status().await.map_err(|error| {
            if error.kind() == io::ErrorKind::NotFound {
                let reason = "go is needed to build it, and is not on the PATH; install Go, or get the built plugin \
                              with `gossamer plugin sync`";
                Error::unsuitable(&self.place, reason)
            } else {
                Error::files("run", Path::new("go"))(error)
            }
        })?;
        if !status.success() {
            return Err(failure::failed(&self.place, status, &self.said(scratch)?));
        }
        end_of(&scratch.join(STDOUT)).map_err(Error::files("read from", scratch))
    }

    /// The messages of the last command.
    fn said(&self, scratch: &Path) -> Result<String, Error> {
        let text = end_of(&scratch.join(STDERR)).map_err(Error::files("read from", scratch))?;
        Ok(failure::excerpt(&text, self.login().map(|(_, password)| password)))
    }
}

fn go(scratch: &Path, variables: &Variables) -> Command {
    let mut command = Command::new("go");
    for name in REMOVED.split_whitespace() {
        command.env_remove(name);
    }
    command.envs([
        ("CGO_ENABLED", "0"),
        ("GO111MODULE", "on"),
        ("GOWORK", "off"),
        ("GIT_TERMINAL_PROMPT", "0"),
    ]);
    command.envs(variables).env("GOTMPDIR", scratch).current_dir(scratch).stdin(Stdio::null());
    command
}

/// The program in `bin`, or in `bin/OS_ARCH` if it is for another platform.
fn program_in(directory: &Path) -> Option<PathBuf> {
    let path = fs::read_dir(directory).ok()?.next()?.ok()?.path();
    if path.is_dir() { program_in(&path) } else { Some(path) }
}

fn end_of(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let start = file.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX);
    file.seek(io::SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests;
