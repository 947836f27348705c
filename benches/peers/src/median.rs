//! Medians of repeated measurements.

use peers::results::Measured;

/// The median. NaN without values.
pub fn of(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    match values.len() {
        0 => f64::NAN,
        len => f64::midpoint(values[(len - 1) / 2], values[len / 2]),
    }
}

/// The median of each figure, so two figures may come from different runs. The errors and the
/// lateness cover all runs, because a median would hide them.
pub fn of_runs(runs: &[&Measured]) -> Measured {
    let micros = |figure: fn(&Measured) -> u64| {
        of(runs.iter().map(|run| figure(run) as f64).collect()) as u64
    };
    let per_process = |figures: fn(&Measured) -> &[f64]| {
        let processes = runs.iter().map(|run| figures(run).len()).min().unwrap_or(0);
        (0..processes).map(|at| of(runs.iter().map(|run| figures(run)[at]).collect())).collect()
    };
    let failed = runs.iter().find(|run| run.errors > 0);

    Measured {
        ops_s: of(runs.iter().map(|run| run.ops_s).collect()),
        p50_us: micros(|run| run.p50_us),
        p99_us: micros(|run| run.p99_us),
        p999_us: micros(|run| run.p999_us),
        max_us: micros(|run| run.max_us),
        late_ms: runs.iter().map(|run| run.late_ms).max().unwrap_or(0),
        errors: runs.iter().map(|run| run.errors).sum(),
        first_error: failed.map(|run| run.first_error.clone()).unwrap_or_default(),
        cpu_us_per_op: per_process(|run| &run.cpu_us_per_op),
        written_bytes_per_op: per_process(|run| &run.written_bytes_per_op),
        peak_mib: per_process(|run| &run.peak_mib),
    }
}

/// Groups the samples that have the same key, in the order in which the keys first appear.
pub fn grouped<'a, T, K: PartialEq>(samples: &'a [T], key: impl Fn(&'a T) -> K) -> Vec<Vec<&'a T>> {
    let mut groups: Vec<Vec<&T>> = Vec::new();
    for sample in samples {
        match groups.iter_mut().find(|group| key(group[0]) == key(sample)) {
            Some(group) => group.push(sample),
            None => groups.push(vec![sample]),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(ops_s: f64, p99_us: u64, peak_mib: [f64; 2]) -> Measured {
        Measured { ops_s, p99_us, peak_mib: peak_mib.to_vec(), ..Measured::default() }
    }

    #[test]
    fn each_figure_has_its_own_median() {
        let runs = [run(10.0, 7, [1.0, 9.0]), run(90.0, 5, [2.0, 4.0]), run(20.0, 1, [3.0, 6.0])];
        let median = of_runs(&runs.each_ref());
        assert_eq!((median.ops_s, median.p99_us, median.peak_mib), (20.0, 5, vec![2.0, 6.0]));
    }

    #[test]
    fn a_median_does_not_hide_one_bad_run() {
        let good = Measured::default();
        let bad = Measured { errors: 2, first_error: "lost".into(), late_ms: 80, ..good.clone() };
        let median = of_runs(&[&good, &bad, &good]);
        assert_eq!((median.errors, &*median.first_error, median.late_ms), (2, "lost", 80));
    }

    #[test]
    fn groups_keep_the_order_of_their_first_samples() {
        let groups = grouped(&[21, 10, 22, 11], |sample| sample / 10);
        assert_eq!(groups, [[&21, &22], [&10, &11]]);
    }
}
