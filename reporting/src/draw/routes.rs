//! Routes lines between boxes that are arranged in rows. A line bends only between two rows, and crosses a row straight,
//! through a gap. So it never runs behind a box. All boxes have the same height.

use std::{collections::BTreeSet, fmt::Write as _};

use dacapo_picture::diagram::text_width;

/// How far a line between boxes of one row is pulled below that row. It is less than the space between rows.
const DIP: i32 = 64;
const LABEL_HEIGHT: i32 = 18;

type Point = (i32, i32);
/// A cubic curve.
type Curve = [Point; 4];

/// A rectangle, given by its upper left corner and its size.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rectangle {
    pub(super) x: i32,
    pub(super) y: i32,
    pub(super) width: i32,
    pub(super) height: i32,
}

/// A line.
pub(super) struct Route {
    /// The `d` attribute of an SVG path.
    pub(super) path: String,
    /// The position of its label. `None` if the label would cover something at every position.
    pub(super) label: Option<Rectangle>,
}

/// Returns a line for each edge, and the bounds of all boxes, lines and labels. Lines that cross a row keep the distance
/// `apart` from each other and from its boxes.
pub(super) fn between(
    boxes: &[Rectangle],
    edges: &[(usize, usize)],
    labels: &[String],
    apart: i32,
) -> (Vec<Route>, Rectangle) {
    let (mut crossings, mut covered) = (BTreeSet::new(), boxes.to_vec());
    let (mut routes, mut extents) = (Vec::new(), Vec::new());
    let lines: Vec<Vec<Curve>> =
        (0..edges.len()).map(|edge| curves(boxes, edges, edge, apart, &mut crossings)).collect();
    // Seventeen points along each curve, with the index of their edge. They show which lines lie under a label.
    let mut points = BTreeSet::new();
    for (edge, curves) in lines.iter().enumerate() {
        points.extend(
            curves.iter().flat_map(|curve| (0..=16).map(move |step| (at(curve, f64::from(step) / 16.0), edge))),
        );
    }
    for (edge, (curves, label)) in lines.iter().zip(labels).enumerate() {
        let mut path = String::new();
        for [from, pull, push, to] in curves {
            let start = if path.is_empty() { 'M' } else { 'L' };
            let _ = write!(
                path,
                "{start}{} {}C{} {} {} {} {} {}",
                from.0, from.1, pull.0, pull.1, push.0, push.1, to.0, to.1
            );
        }
        let around = |point| Rectangle::around(point, text_width(label) as i32 * 11 / 10 + 12, LABEL_HEIGHT);
        // The candidates for the label's centre: the middles of the curves first, then points nearer to their ends.
        let places =
            [0.5, 0.3, 0.7, 0.15, 0.85].into_iter().flat_map(|share| curves.iter().map(move |curve| at(curve, share)));
        // A label that lies on two lines could belong to either.
        let others_below = |place: &Point| {
            let Rectangle { x, y, width, height } = around(*place);
            let near = points.range(((x, i32::MIN), 0)..((x + width, i32::MIN), 0));
            near.filter(|(point, other)| *other != edge && (y..y + height).contains(&point.1)).count()
        };
        let label =
            places.filter(|place| !covered.iter().any(|other| other.overlaps(around(*place)))).min_by_key(others_below);
        covered.extend(label.map(around));
        extents.extend(curves.iter().flatten().map(|point| Rectangle::around(*point, 0, 0)));
        routes.push(Route { path, label: label.map(around) });
    }
    (routes, covered.into_iter().chain(extents).reduce(Rectangle::enclose).unwrap_or_default())
}

/// Returns the curves of an edge, one between each two rows. `crossings` are the points where lines cross rows.
fn curves(
    boxes: &[Rectangle],
    edges: &[(usize, usize)],
    edge: usize,
    apart: i32,
    crossings: &mut BTreeSet<Point>,
) -> Vec<Curve> {
    let (from, to) = (boxes[edges[edge].0], boxes[edges[edge].1]);
    // End 0 of an edge is its source, and end 1 its target.
    let [start, end] = [0, 1].map(|end| port(boxes, edges, edge, end));
    if from.y == to.y {
        return vec![[start, (start.0, start.1 + DIP), (end.0, end.1 + DIP), end]];
    }
    let (top, bottom) = if from.y < to.y { (start, end) } else { (end, start) };
    let rows: BTreeSet<i32> = boxes.iter().map(|one| one.y).filter(|y| (top.1..bottom.1).contains(y)).collect();
    let mut points = vec![top];
    for y in rows {
        // Aim halfway to the lower end, at a multiple of `apart`. The nearest free corridor is taken.
        let wanted = points[points.len() - 1].0.midpoint(bottom.0) / apart * apart;
        let is_free = |x: &i32| {
            let corridor = Rectangle { x: x - apart, y, width: 2 * apart, height: from.height };
            !crossings.contains(&(*x, y)) && !boxes.iter().any(|one| one.overlaps(corridor))
        };
        let mut near = (0..i32::MAX / 2).step_by(apart as usize).flat_map(|away| [wanted + away, wanted - away]);
        let x = near.find(is_free).unwrap_or(wanted);
        crossings.insert((x, y));
        points.extend([(x, y), (x, y + from.height)]);
    }
    points.push(bottom);
    if from.y > to.y {
        points.reverse();
    }
    // The points pair up: the two ends of each curve. A curve leaves and arrives vertically.
    let bend = |&[a, b]: &[Point; 2]| [a, (a.0, a.1.midpoint(b.1)), (b.0, a.1.midpoint(b.1)), b];
    points.as_chunks().0.iter().map(bend).collect()
}

/// Returns where an end of an edge touches its box. The lines on one side are spread out in the order of their other ends.
fn port(boxes: &[Rectangle], edges: &[(usize, usize)], edge: usize, end: usize) -> Point {
    // Returns the side of an end (its box, and whether it is the top), and a key that orders the ends on that side.
    let seen_from = |edge: usize, end: usize| {
        let ends: [usize; 2] = edges[edge].into();
        let (own, other) = (ends[end], boxes[ends[1 - end]]);
        let is_top = other.y < boxes[own].y;
        let is_loop = ends[0] == ends[1];
        ((own, is_top), (is_loop, other.x + other.width / 2, edge, end))
    };
    let (side, order) = seen_from(edge, end);
    let all = (0..edges.len()).flat_map(|edge| [seen_from(edge, 0), seen_from(edge, 1)]);
    let same_side: Vec<_> = all.filter(|(other, _)| *other == side).collect();
    let before = same_side.iter().filter(|(_, other)| *other < order).count() as i32;
    let (own, is_top) = (boxes[side.0], side.1);
    (own.x + own.width * (before + 1) / (same_side.len() as i32 + 1), if is_top { own.y } else { own.y + own.height })
}

/// Returns the point of a Bézier curve at the parameter `share`, which runs from 0 to 1.
fn at(curve: &Curve, share: f64) -> Point {
    let rest = 1.0 - share;
    let weights = [rest * rest * rest, 3.0 * rest * rest * share, 3.0 * rest * share * share, share * share * share];
    let sum = |parts: [i32; 4]| {
        parts.into_iter().zip(weights).map(|(part, weight)| f64::from(part) * weight).sum::<f64>().round() as i32
    };
    (sum(curve.map(|point| point.0)), sum(curve.map(|point| point.1)))
}

impl Rectangle {
    fn around((x, y): Point, width: i32, height: i32) -> Self {
        Self { x: x - width / 2, y: y - height / 2, width, height }
    }

    fn overlaps(self, other: Self) -> bool {
        let both = self.enclose(other);
        both.width < self.width + other.width && both.height < self.height + other.height
    }

    /// Returns the smallest rectangle that contains both.
    fn enclose(self, other: Self) -> Self {
        let (x, y) = (self.x.min(other.x), self.y.min(other.y));
        let (right, bottom) =
            ((self.x + self.width).max(other.x + other.width), (self.y + self.height).max(other.y + other.height));
        Self { x, y, width: right - x, height: bottom - y }
    }
}
