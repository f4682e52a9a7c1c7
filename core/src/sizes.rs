//! Decides which sizes a machine records in its trace: only those that have changed enough, since recording every one would
//! cost more than the work itself.

/// The last recorded value of each of `N` sizes.
#[derive(Debug, Clone)]
pub struct RecordedSizes<const N: usize>([u64; N]);

impl<const N: usize> Default for RecordedSizes<N> {
    fn default() -> Self {
        Self([0; N])
    }
}

impl<const N: usize> RecordedSizes<N> {
    /// Whether to record the size with this index: it has doubled since it was last recorded, or it exceeds its limit.
    pub fn is_news(&mut self, index: usize, size: u64, limit: u64) -> bool {
        let reported = &mut self.0[index];
        let news = size > limit || (size > 0 && size / 2 >= *reported);
        if news {
            *reported = size;
        }
        news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_told_when_it_has_doubled_and_whenever_it_is_beyond_its_limit() {
        let mut reported = RecordedSizes::<1>::default();
        let sizes = [0, 1, 1, 2, 3, 4, 3, 2, 7, 9, 8, 9, 20, 10];
        let news: Vec<u64> = sizes.into_iter().filter(|size| reported.is_news(0, *size, 8)).collect();
        assert_eq!(news, [1, 2, 4, 9, 9, 20, 10]);
    }
}
