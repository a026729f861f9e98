//! The processors and the memory of a job, in the amounts that its platform has.

use gossamer_drivers::Manifest;

use crate::manifest::Refusals;
use crate::step::{MEBIBYTE, Step};

const MEBIBYTES_MIN: u64 = 4;

/// Thousandths of a processor, with the least and the most memory that go with them and the step between, in MiB.
const FARGATE: [(u64, u64, u64, usize); 10] = [
    (250, 512, 512, 1),
    (250, 1024, 2048, 1024),
    (500, 1024, 4096, 1024),
    (1000, 2048, 8192, 1024),
    (2000, 4096, 16_384, 1024),
    (4000, 8192, 30_720, 1024),
    (8000, 16_384, 61_440, 4096),
    (16_000, 32_768, 122_880, 8192),
    (32_000, 61_440, 122_880, 61_440),
    (32_000, 249_856, 249_856, 1),
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Size {
    millis: u64,
    pub(super) mebibytes: u64,
}

impl Size {
    /// What a job asks for is rounded up, as it was written for Kubernetes. What a manifest asks for must fit.
    pub(super) fn on_ec2(manifest: &Manifest, step: &Step, refusals: &mut Refusals) -> Self {
        let mut millis = step.cpu(manifest).lower().unwrap_or(0);
        let mut mebibytes = step.memory(manifest).upper().unwrap_or(0).div_ceil(MEBIBYTE);
        if step.cpu_millis.lower().is_some() {
            millis = millis.div_ceil(1000).saturating_mul(1000);
        }
        if step.memory_bytes.upper().is_some() {
            mebibytes = mebibytes.max(MEBIBYTES_MIN);
        }
        let is_whole = millis > 0 && millis.is_multiple_of(1000);
        refusals.add_if(
            !is_whole,
            "compute_environment.vcpu",
            "Batch needs a whole number, except on Fargate",
        );
        refusals.add_if(mebibytes < MEBIBYTES_MIN, "compute_environment.memory", "Batch needs at least 4");
        Self { millis, mebibytes }
    }

    /// The smallest that is large enough. A manifest that names both amounts gets exactly those, or is refused.
    pub(super) fn on_fargate(manifest: &Manifest, step: &Step, refusals: &mut Refusals) -> Self {
        let wanted = Self {
            millis: step.cpu(manifest).upper().unwrap_or(0),
            mebibytes: step.memory(manifest).upper().unwrap_or(0).div_ceil(MEBIBYTE),
        };
        let mut sizes = FARGATE.into_iter().flat_map(|(millis, least, most, step)| {
            (least..=most).step_by(step).map(move |mebibytes| Self { millis, mebibytes })
        });
        let is_of_job = step.cpu_millis.upper().or(step.memory_bytes.upper()).is_some();
        let path = if is_of_job { "metadata.resource" } else { "compute_environment" };
        let Some(size) =
            sizes.find(|size| size.millis >= wanted.millis && size.mebibytes >= wanted.mebibytes)
        else {
            refusals.add(path, "Fargate has at most 32 processors and 249856 MiB");
            return wanted;
        };
        if size != wanted && !is_of_job && wanted.millis > 0 && wanted.mebibytes > 0 {
            let next = format!("vcpu {} with memory {}", size.vcpu(), size.mebibytes);
            refusals.add(path, format!("Fargate has no such size; the next is {next}"));
        }
        size
    }

    pub(super) fn vcpu(self) -> String {
        let decimal = format!("{}.{:03}", self.millis / 1000, self.millis % 1000);
        decimal.trim_end_matches('0').trim_end_matches('.').to_owned()
    }
}
