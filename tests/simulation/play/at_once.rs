//! Plays actions at once, and an action that a kill interrupts.

use std::collections::BTreeSet;

use super::{Fault, Game, broken};
use crate::generate::touched;
use crate::model::Model;
use crate::names::{Kind, Place, Repo, Who};
use crate::product::Account;
use crate::step::{Action, Interruption, Overlap, Way};

impl Game {
    pub(super) async fn overlap(&mut self, overlap: Overlap) -> Result<(), Fault> {
        let account = self.product.overlap(self.possible.first(), overlap).await;
        let orders = |model: &Model| model.after_orders(&account.played);
        self.follow(&account, orders).await.map_err(broken("actions at once are like some order of them"))?;
        self.catch_up_on(&account).await
    }

    pub(super) async fn interrupt(&mut self, interruption: Interruption) -> Result<(), Fault> {
        let account = self.product.interrupt(self.possible.first(), interruption).await;
        let orders = |model: &Model| match &account.played[..] {
            [repeated] if account.has_held => model.after_repetition(repeated.action, &repeated.outcome),
            played => model.after_orders(played),
        };
        self.follow(&account, orders)
            .await
            .map_err(broken("a repetition completes an interrupted action"))?;
        self.catch_up_on(&account).await
    }

    async fn follow(
        &mut self,
        account: &Account,
        orders: impl Fn(&Model) -> Vec<Result<Model, String>>,
    ) -> Result<(), String> {
        self.holds += usize::from(account.has_held);
        let explained = |reason| format!("{reason}{}", account.text);
        if account.has_fault {
            return Err(explained("an action has failed".to_owned()));
        }
        self.possible
            .fork(orders)
            .map_err(|reasons| explained(format!("no order fits the answers{reasons}")))?;
        self.product.spread_settings().await;
        self.clean_up(Vec::new()).map_err(|fault| fault.detail)?;
        let actions: Vec<_> = account.played.iter().map(|played| played.action).collect();
        let looks = self.looks_at(&actions);
        self.until_agreed(&looks).await.map_err(explained)
    }

    async fn catch_up_on(&mut self, account: &Account) -> Result<(), Fault> {
        for played in &account.played {
            self.catch_up(played.action.step()).await?;
        }
        self.until_agreed(&[]).await.map_err(broken("usage is the sum of what is live"))
    }

    /// All in which the orders can differ, as far as looks show it. None of them changes anything.
    fn looks_at(&self, actions: &[Action]) -> Vec<(Repo, Way)> {
        // Another order may have given an upload through the group to another member.
        let in_members = |action: &Action| {
            Vec::from_iter(self.possible.all().iter().map(|it| it.in_member(action.step())))
        };
        let touched: Vec<_> = actions.iter().flat_map(in_members).map(touched).collect();
        let mut repos: BTreeSet<_> = touched.iter().filter_map(|(repo, _)| *repo).collect();
        // A group stores what it fetches in a member.
        repos = repos
            .into_iter()
            .map(|it| if it.1 == Place::Group { it.beside(Place::Shop) } else { it })
            .collect();
        let named: Option<BTreeSet<_>> = touched.iter().map(|(_, item)| *item).collect();
        let mut looks = Vec::new();
        for repo in repos {
            let mut items = repo.0.items();
            items.retain(|item| named.as_ref().is_none_or(|named| named.contains(item)));
            let mut ways = vec![Way::Deletions];
            for package in repo.0.packages() {
                ways.extend([Way::Index(*package), Way::Console(*package)]);
            }
            ways.extend(items.iter().flat_map(|item| [Way::Manifest(*item), Way::Attachments(*item)]));
            if repo.0 == Kind::Image {
                ways.extend(Kind::Image.builds().map(Way::Image));
            }
            looks.extend(ways.into_iter().map(|way| (repo, way)));
        }
        // Some looks need what only some orders have, as the attachments do their subject.
        let models = self.possible.all();
        looks.retain(|(repo, way)| models.iter().all(|it| !it.expect(Who::Admin, *repo, *way).is_empty()));
        looks
    }
}
