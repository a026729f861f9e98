//! The commands that the console offers.

use gossamer_format::Command;

const ADD_OWN: &str = r#"mkdir -p /etc/apt/keyrings && key=/etc/apt/keyrings/{id}.asc &&
case $({if login}echo "Authorization: Bearer {token}" | {end}curl{if login} -H @-{end} -sS -w '%{http_code}' -o $key.new {url}/key.asc) in
  200) trust=signed-by=$key; mv $key.new $key ;;
  *) cat $key.new; grep -q 'repository has no key' $key.new && test ! -e $key && rm $key.new && trust=trusted=yes ;;
esac &&
echo "deb [$trust] {url}" {ask SUITE stable} {ask COMPONENT main} \
  >/etc/apt/sources.list.d/{id}.$(printf %s {ask SUITE stable}.{ask COMPONENT main} | tr -c a-z0-9.- _).list &&
sed -i "s|trusted=yes|$trust|" /etc/apt/sources.list.d/{id}.*.list &&
printf 'Package: *\nPin: release o=Gossamer,l={repository}\nPin-Priority: 900\n' >/etc/apt/preferences.d/{id}"#;

// One line without a suite would keep apt from reading any source.
const ADD_UPSTREAM: &str = r"{ test -n {ask SUITE} || { echo 'Name a suite of the upstream, such as trixie.' >&2; false; }; } &&
echo deb {url} {ask SUITE} {ask COMPONENT main} \
  >/etc/apt/sources.list.d/{id}-upstream.$(printf %s {ask SUITE}.{ask COMPONENT main} | tr -c a-z0-9.- _).list";

const LOG_IN: &str = r#"{if login}(umask 077; echo "machine {url}/ login token password {token}" >/etc/apt/auth.conf.d/{id}.conf){end}"#;

const INSTALL: &str = "apt-get update && apt-get install {package}{if version}={version}{end}";

const UPLOAD: &str = r#"{if login}echo "Authorization: Bearer {token}" | {end}curl{if login} -H @-{end} --fail-with-body -gT {ask FILE} '{url}/upload?suite='{ask SUITE stable}'&component='{ask COMPONENT main}"#;

pub(super) fn all() -> Vec<Command> {
    vec![
        Command::setup("Add a suite that is published here", ADD_OWN)
            .note("As root. If the repository has never had a key, apt trusts it without a signature."),
        Command::setup("Or a suite of the upstream", ADD_UPSTREAM).note("apt must know the upstream's key. To remove a suite of either kind, delete its file in /etc/apt/sources.list.d."),
        Command::setup("Log in", LOG_IN),
        Command::new("Install", INSTALL).note("{if own}Set up this version's suite and component first. Its page has them, in pool/SUITE/-/COMPONENT/….{end}"),
        Command::publish("Upload a package", UPLOAD),
    ]
}
