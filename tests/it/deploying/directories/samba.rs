//! Samba's domain controller, which speaks the LDAP of Active Directory.

use super::{
    ANN, CLIENTS, HOST, an_old_password_locks_nobody_out, assert_user,
    clients_get_the_role_of_a_nested_group_and_lose_it, directory_site, registry, sample, session,
};

#[test]
#[ignore = "needs Samba, which .ci/full installs"]
fn a_user_of_a_domain_logs_in_with_real_clients_and_loses_access_when_disabled() {
    let Some(site) = directory_site(&[&CLIENTS[..], &["samba", "ldapwhoami"]].concat()) else { return };
    let _samba = site.start(HOST, "samba.log", "exec unshare --pid --fork --kill-child ./samba");
    site.eventually("ldapsearch -xH ldaps://ldap.example.org -s base");
    let filter = "filter = '(memberOf:1.2.840.113556.1.4.1941:=cn=web,cn=Users,dc=example,dc=org)'";
    let starting_tls = sample("active-directory").replace("ldaps:", "ldap:").replace("company", "strict");
    let settings = format!("{starting_tls}{filter}\n{}recheck_seconds = 1", sample("active-directory"));
    let core = registry(&site, &settings);
    assert_eq!(session(&site, ANN).1["principal"], "ldap/strict/ann");
    assert_user(&site, "visitor:Secret-of-guest-1", "ldap/company/visitor", &["domain users", "users"]);
    drop(core);

    let settings = format!("{}{}recheck_seconds = 1", super::LOOPBACK, sample("active-directory"));
    let _core = super::core(&site, HOST, &settings);
    // The core looks at the entry again every three seconds.
    site.sh("date +%s >began");
    an_old_password_locks_nobody_out(&site, "[ $(($(date +%s) - $(cat began))) -ge 15 ]");
    for credentials in
        [ANN, "ANN:Secret-of-ann-1", "ann@example.org:Secret-of-ann-1", r"EXAMPLE\ann:Secret-of-ann-1"]
    {
        assert_user(&site, credentials, "ldap/company/ann", &["dev", "domain users", "users", "web"]);
    }
    let tool = |arguments: &str| format!("samba-tool {arguments} --configfile dc/etc/smb.conf");
    site.sh(&tool("user setexpiry visitor --days 0"));
    site.eventually("gossamer user lookup visitor 2>&1 | grep 'has expired'");

    let scripts = ["group removemembers web Ann", "group addmembers web Ann", "user disable Ann"].map(tool);
    clients_get_the_role_of_a_nested_group_and_lose_it(&site, scripts.each_ref().map(String::as_str));
}
