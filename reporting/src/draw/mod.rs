//! Drawings in SVG: the causation graph, lanes, the timeline, the map of services, the space-time diagram.
//!
//! They are made on the server, and are always the same for the same data, so that they can be compared. They contain
//! classes, not styles; the stylesheet defines the look.

pub mod graph;
pub mod lanes;
pub mod map;
pub mod timeline;

pub use dacapo_picture::diagram as spacetime;
pub(crate) use dacapo_picture::diagram::text_width;

/// A curve that leaves downwards and arrives downwards.
pub(crate) fn curve(from: (i32, i32), to: (i32, i32)) -> String {
    let (x1, y1) = from;
    let (x2, y2) = to;
    let bend = ((y2 - y1) / 2).max(18);
    format!("M{x1} {y1}C{x1} {} {x2} {} {x2} {y2}", y1 + bend, y2 - bend)
}

/// A rectangle that lines keep clear of: left, top, right, bottom.
pub(crate) type Rectangle = (i32, i32, i32, i32);

/// Sideways steps by which a line goes around what stands in its way.
const BULGE: i32 = 70;
/// So many of them to each side are tried.
const BULGES_MAX: i32 = 12;

/// A line between two points that runs behind none of these, if there is one; and its middle.
pub(crate) fn around(a: (i32, i32), b: (i32, i32), boxes: &[Rectangle]) -> (String, (i32, i32)) {
    let bend = ((b.1 - a.1) / 2).clamp(-90, 90);
    let curve = |bulge: i32| [a, (a.0 + bulge, a.1 + bend), (b.0 + bulge, b.1 - bend), b];
    let sides = (1..=BULGES_MAX).flat_map(|step| [step * BULGE, -step * BULGE]);
    let mut curves = std::iter::once(0).chain(sides).map(curve);
    let is_free = |curve: &[(i32, i32); 4]| {
        (1..20).map(|twentieth| at(curve, f64::from(twentieth) / 20.0)).all(|(x, y)| {
            boxes.iter().all(|(left, top, right, bottom)| x < *left || x > *right || y < *top || y > *bottom)
        })
    };
    let curve = curves.find(is_free).unwrap_or_else(|| curve(0));
    let [a, c, d, b] = curve;
    (format!("M{} {}C{} {} {} {} {} {}", a.0, a.1, c.0, c.1, d.0, d.1, b.0, b.1), at(&curve, 0.5))
}

/// A point of a cubic curve.
fn at(curve: &[(i32, i32); 4], t: f64) -> (i32, i32) {
    let u = 1.0 - t;
    let weights = [u * u * u, 3.0 * u * u * t, 3.0 * u * t * t, t * t * t];
    let sum = |part: fn(&(i32, i32)) -> i32| {
        curve.iter().zip(weights).map(|(point, weight)| f64::from(part(point)) * weight).sum::<f64>().round() as i32
    };
    (sum(|point| point.0), sum(|point| point.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_goes_around_what_stands_in_its_way() {
        let ends = ((100, 0), (100, 300));
        assert_eq!(around(ends.0, ends.1, &[]).1, (100, 150));
        let (_, middle) = around(ends.0, ends.1, &[(60, 100, 140, 200)]);
        assert!(middle.0 > 140 || middle.0 < 60, "{middle:?}");
    }
}
