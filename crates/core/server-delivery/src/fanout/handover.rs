//! Hands over repositories that belong together from one instance to the next, as the ownership core decides.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gossamer_events::backlog::Attempted;
use gossamer_events::delivery::Failure;
use gossamer_events::owners::{Input, Seat};
use gossamer_events::{EventLog, Holding, Lane, Owner, Ownership, Sequence, SubscriberName};
use gossamer_server_base::{debug, info};
use gossamer_server_routing::directory::Instance;
use gossamer_wire::batch::{HandedBack, OwnershipChange};
use tokio::time::timeout;

use super::destinations::{Destinations, seated};
use super::job::{FencedOwner, JobContext, JobResult, StopOutcome, warn_log};
use super::transport::Transport;

/// How many owners are read at a time when instances have changed.
const SURVEY_MAX: usize = 256;

/// How long an instance that has left may take to answer a STOP: the 10 s that a step of a job has to end, and time
/// to store its log.
const DEPARTED_MAX: Duration = Duration::from_secs(15);

impl<L: EventLog, T: Transport> JobContext<L, T> {
    pub(super) async fn find_owner(self, holding: Holding) -> JobResult {
        match self.log.owner(&holding).await {
            Ok(ownership) => JobResult::Owners(Input::Found { holding, ownership }),
            Err(error) => {
                warn_log(&error, format_args!("read who owns {holding}"));
                JobResult::Owners(Input::Failed { holding, failure: Failure::Unreachable })
            }
        }
    }

    pub(super) async fn claim(self, holding: Holding, owner: Owner, fence: u64) -> JobResult {
        match self.log.claim(&holding, owner, fence).await {
            Ok(ownership) => {
                if fence > 0 {
                    info!(%holding, %owner, fence = ownership.fence, "Another instance owns this now");
                }
                JobResult::Owners(Input::Claimed { ownership })
            }
            Err(error) => {
                warn_log(&error, format_args!("record who owns {holding}"));
                JobResult::Owners(Input::Failed { holding, failure: Failure::Unreachable })
            }
        }
    }

    /// Tells an instance that it owns a holding.
    pub(super) async fn start_owner(
        self,
        holding: Holding,
        FencedOwner { seat, fence }: FencedOwner,
        destinations: Arc<impl Destinations>,
    ) -> JobResult {
        let start = vec![(holding.key.clone(), fence)];
        let change = OwnershipChange { log: self.log.id(), start, ..OwnershipChange::default() };
        match self.tell(&holding, seat, change, &*destinations).await {
            Ok(_) => JobResult::Owners(Input::Started { holding, seat }),
            Err(failure) => {
                debug!(%holding, owner = %seat.owner, ?failure, "An instance could not be told what it owns");
                JobResult::Owners(Input::Failed { holding, failure })
            }
        }
    }

    /// Tells an instance that it no longer owns a holding, and makes due what it had not handled. This happens page by
    /// page; the instance forgets each page when it is told that the page is stored.
    pub(super) async fn stop_owner(
        self,
        holding: Holding,
        FencedOwner { seat, fence }: FencedOwner,
        destinations: Arc<impl Destinations>,
        departed: Option<Instance>,
    ) -> JobResult {
        let mut lanes = BTreeSet::new();
        let mut kept = Sequence::ZERO;
        let end = loop {
            let stop = vec![(holding.key.clone(), fence)];
            let change = OwnershipChange { log: self.log.id(), start: Vec::new(), stop, kept };
            let told = match &departed {
                Some(instance) => {
                    let telling =
                        timeout(DEPARTED_MAX, self.transport.change_ownership_for_attempts(instance, change));
                    telling.await.unwrap_or(Err(Failure::Unreachable))
                }
                None => self.tell(&holding, seat, change, &*destinations).await,
            };
            let (HandedBack { events }, attempted) = match told {
                Ok(back) => back,
                Err(failure) => {
                    debug!(%holding, owner = %seat.owner, ?failure, "A former owner could not be stopped");
                    break StopOutcome::Unreachable(seat);
                }
            };
            // An instance that sends the same page again has not understood what is stored.
            let Some(last) = events.iter().map(|(_, sequence)| *sequence).max().filter(|last| *last > kept)
            else {
                break StopOutcome::Completed;
            };
            info!(%holding, owner = %seat.owner, events = events.len(), "A former owner handed events back");
            let lane = |repository| Lane { subscriber: holding.subscriber.clone(), repository };
            lanes.extend(events.iter().map(|(repository, _)| lane(repository.clone())));
            if let Err(error) = self.log.hand_back_attempted(&holding.subscriber, events, attempted).await {
                warn_log(&error, format_args!("store what was handed back of {holding}"));
                break StopOutcome::NotStored;
            }
            kept = last;
        };
        JobResult::Stopped { holding, lanes: lanes.into_iter().collect(), end }
    }

    async fn tell(
        &self,
        holding: &Holding,
        seat: Seat,
        change: OwnershipChange,
        destinations: &impl Destinations,
    ) -> Result<(HandedBack, Vec<Attempted>), Failure> {
        let instance = instance(holding, seat, destinations).ok_or(Failure::Unreachable)?;
        self.transport.change_ownership_for_attempts(&instance, change).await
    }

    /// Reads the owners of a subscriber's holdings, to see whether another instance should own some of them.
    pub(super) async fn survey(self, subscriber: SubscriberName, after: String) -> JobResult {
        match self.log.owners(&subscriber, &after, SURVEY_MAX).await {
            Ok(found) => {
                let next = found.last().filter(|_| found.len() == SURVEY_MAX);
                let next = next.map(|ownership| ownership.holding.key.clone());
                JobResult::Surveyed { subscriber, found, next }
            }
            Err(error) => {
                warn_log(&error, format_args!("read the owners for {subscriber}"));
                // What was missed here is found when its next event comes.
                let (found, next): (Vec<Ownership>, _) = (Vec::new(), None);
                JobResult::Surveyed { subscriber, found, next }
            }
        }
    }
}

pub(super) fn instance(holding: &Holding, seat: Seat, destinations: &impl Destinations) -> Option<Instance> {
    seated(destinations, &holding.subscriber.plugin()?, seat)
}
