//! Seeded choices for the generators.

use crate::case::Case;

/// SplitMix64.
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    pub(crate) fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    pub(crate) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }
}

/// Makes `count` cases, or `GOSSAMER_CASES`. `make` gets the origin of each, which names the seed.
pub(crate) fn generated(count: u64, mut make: impl FnMut(String, &mut Random) -> Case) -> Vec<Case> {
    let setting =
        |name: &str, usual: u64| std::env::var(name).map_or(usual, |text| text.parse().expect(name));
    let seed = setting("GOSSAMER_SEED", 1);
    let mut random = Random(seed);
    let numbers = 0..setting("GOSSAMER_CASES", count);
    numbers.map(|number| make(format!("GOSSAMER_SEED={seed}, case {number}"), &mut random)).collect()
}
