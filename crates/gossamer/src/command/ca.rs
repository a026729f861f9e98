//! `gossamer ca`: the mesh's certificate authority.

use gossamer_server::api::{Authority, calls};

use super::answer::date;
use super::token::print_endings;
use crate::api::Api;
use crate::cli::{Ca, Output};

pub(super) async fn run(command: Ca, api: &Api, output: Output) -> anyhow::Result<()> {
    let call = match command {
        Ca::Show => calls::AUTHORITY,
        Ca::Rotate => calls::ROTATE_AUTHORITY,
    };
    api.ask(call).await?.print(output, show)
}

fn show(authority: &Authority) {
    println!(
        "this core    {}",
        if authority.is_root { "has the root key" } else { "has an intermediate certificate" }
    );
    println!("issuer       {}", authority.pin);
    println!("expires      {}", date(authority.not_after));
    authority.roots.iter().for_each(|root| println!("trusts       {root}"));
    authority.retires.iter().for_each(|retires| println!("old root     trusted until {}", date(*retires)));
    authority
        .evicted
        .iter()
        .for_each(|evicted| println!("evicted      {} until {}", evicted.node, date(evicted.until)));
    print_endings(&authority.ending_tokens, &authority.unheard);
}
