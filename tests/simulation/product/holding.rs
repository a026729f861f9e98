//! Holds requests in the cores before or after a commit, while other actions pass or a process is killed.

use std::time::Duration;

use futures::StreamExt as _;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};

use super::{Answer, CORE, Product, commands};
use crate::model::Model;
use crate::model::orders::{Outcome, Played};
use crate::step::{Action, Held, Interruption, Operation, Overlap, Step};

/// An action that takes longer is taken to wait for one that is held. If it is only slow, they still overlap.
const BLOCKED_AFTER: Duration = Duration::from_millis(1_200);

/// What has happened at once, in the order in which the actions have ended.
#[derive(Default)]
pub struct Account {
    pub played: Vec<Played>,
    /// For a person: where requests were held, and all answers.
    pub text: String,
    pub has_fault: bool,
    /// Whether any request was held.
    pub has_held: bool,
}

struct Ended {
    number: usize,
    action: Action,
    after: usize,
    answer: Result<(Outcome, Answer), String>,
}

/// The actions that are under way, and the requests that are held.
struct Running<'a> {
    /// Without it, the cores hold nothing.
    listener: UnixListener,
    held: Vec<BufReader<UnixStream>>,
    actions: FuturesUnordered<LocalBoxFuture<'a, Ended>>,
    begun: usize,
    account: Account,
}

impl Product {
    pub async fn overlap(&self, model: &Model, overlap: Overlap) -> Account {
        let mut running = Running::new(self);
        for held in overlap.held() {
            running.begin(self, model, held).await;
        }
        running.begin(self, model, Held { action: overlap.last, point: 0 }).await;
        running.finish().await
    }

    /// Kills nothing if the action ends before its point. Otherwise the account is that of its repetition.
    pub async fn interrupt(
        &mut self,
        model: &Model,
        Interruption { held, is_plugin }: Interruption,
    ) -> Account {
        let plugin = held.action.step().kind().filter(|kind| is_plugin && self.kinds.contains(kind));
        let victims = match plugin {
            Some(kind) => vec![self.mesh.process(&kind.to_string()).id()],
            None => self.core_ids(),
        };
        let mut running = Running::new(self);
        running.begin(self, model, held).await;
        if running.held.is_empty() {
            return running.finish().await;
        }
        for victim in victims {
            kill_process(Pid::from_raw(victim.cast_signed()).unwrap(), Signal::KILL).unwrap();
        }
        let first = running.finish().await;
        let restart = plugin.map_or(Operation::RestartCore { is_killed: true }, Operation::RestartPlugin);
        self.operate(restart).await;
        // What was held may have been upkeep, and an answer may have been on its way.
        if first.played.iter().any(|played| matches!(played.outcome, Outcome::Accepted)) {
            return Account { has_held: false, ..first };
        }
        let mut running = Running::new(self);
        running.begin(self, model, Held { point: 0, ..held }).await;
        let second = running.finish().await;
        Account { text: format!("{}\n  repeated:{}", first.text, second.text), has_held: true, ..second }
    }

    async fn outcome(&self, model: &Model, action: Action) -> Result<(Outcome, Answer), String> {
        let step = action.step();
        if let Step::Look(who, repo, way) = step {
            return self.look(who, repo, way).await.map(|(found, answer)| (Outcome::Found(found), answer));
        }
        let answer = match (self.change_as_client(model, step).await, commands::of(step)) {
            (Some(answer), _) => answer,
            (None, command) => {
                let (who, command) = command.unwrap();
                let mut command = self.command(who, &command);
                tokio::task::spawn_blocking(move || Answer::of(&mut command)).await.unwrap()
            }
        };
        if answer.is_fault() {
            return Err(answer.to_string());
        }
        Ok((if answer.is_success() { Outcome::Accepted } else { Outcome::Refused }, answer))
    }
}

impl<'a> Running<'a> {
    fn new(product: &Product) -> Self {
        let socket = product.mesh.path(super::HOLD_SOCKET);
        if socket.exists() {
            std::fs::remove_file(&socket).unwrap();
        }
        let listener = UnixListener::bind(socket).unwrap();
        Self {
            listener,
            held: Vec::new(),
            actions: FuturesUnordered::new(),
            begun: 0,
            account: Account::default(),
        }
    }

    /// Returns once the action is held, has ended, or waits for another.
    async fn begin(&mut self, product: &'a Product, model: &'a Model, Held { action, point }: Held) {
        let (number, after) = (self.begun, self.account.played.len());
        self.begun += 1;
        let core = (product.core + number) % product.cores.len();
        let acting = CORE.scope(core, product.outcome(model, action));
        self.actions.push(Box::pin(async move { Ended { number, action, after, answer: acting.await } }));
        let mut points = 1..;
        loop {
            tokio::select! {
                Some(ended) = self.actions.next() => {
                    let is_this = ended.number == number;
                    self.account.add(ended);
                    if is_this {
                        return;
                    }
                }
                accepted = self.listener.accept() => {
                    if points.next() == Some(u32::from(point)) {
                        return self.hold(accepted.unwrap().0).await;
                    }
                }
                () = tokio::time::sleep(BLOCKED_AFTER), if !self.held.is_empty() => return,
            }
        }
    }

    async fn hold(&mut self, request: UnixStream) {
        let (mut request, mut place) = (BufReader::new(request), String::new());
        request.read_line(&mut place).await.unwrap();
        self.account.text += &format!("\n  held: {}", place.trim());
        self.account.has_held = true;
        self.held.push(request);
    }

    async fn finish(self) -> Account {
        let Self { listener, held, mut actions, mut account, .. } = self;
        drop((listener, held));
        while let Some(ended) = actions.next().await {
            account.add(ended);
        }
        account
    }
}

impl Account {
    fn add(&mut self, Ended { action, after, answer, .. }: Ended) {
        let (outcome, text) = match answer {
            Ok((outcome, answer)) => (outcome, answer.to_string()),
            Err(fault) => {
                self.has_fault = true;
                (Outcome::Refused, fault)
            }
        };
        self.text +=
            &format!("\n  {}. {}\n     {text}", self.played.len(), commands::describe(action.step()));
        self.played.push(Played { action, outcome, after });
    }
}
