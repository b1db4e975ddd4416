// One plot: some figures over time. Its legend has the latest values, or those under the pointer.
import { node, patch } from "./dom.js";
import { bytes, count, SIZES, time } from "./format.js";

export const AS_BYTES = { text: bytes, units: SIZES.map(([, size]) => size) };
const PAINTING_ORDER = [1, 0, 2, 3, 4]; // dashed lines lie on top, so that equal figures both show
let pointed = {}; // outlives a refresh

/** A round number of units, at or above `most`. */
function ceiling(most, units) {
  const unit = units.find((one) => one <= most) ?? units.at(-1);
  const power = unit * 10 ** Math.floor(Math.log10(Math.max(1, most / unit)));
  return [1, 2, 3, 4, 6, 8, 10].find((step) => step * power >= most) * power;
}

/**
 * `points`: [{at, gap, FIELD: number}], oldest first, at least one. `lines`: {FIELD: label}.
 * `sorted` orders the legend by field instead of by line.
 * No line leads to a point that comes `gap` ms later or more: nobody knows what was between.
 */
export function plot(title, points, lines, { text = count, units = [2], sorted } = {}) {
  const fields = Object.keys(lines);
  const [first, last] = [points[0], points.at(-1)];
  const most = (field) => Math.max(...points.map((point) => point[field] ?? 0));
  const top = ceiling(Math.max(...fields.map(most)), units);
  const x = (point) => (first === last ? 100 : ((point.at - first.at) / (last.at - first.at)) * 100);
  const course = (field) =>
    points
      .map((point, i) => {
        const joined = i > 0 && point.at - points[i - 1].at < points[i - 1].gap;
        return `${joined ? "L" : "M"}${x(point).toFixed(2)} ${(100 - ((point[field] ?? 0) / top) * 100).toFixed(2)}h0`;
      })
      .join("");
  const summary = fields
    .map((field) => `${lines[field]}: now ${text(last[field])}, at most ${text(most(field))}`)
    .join("; ");
  const point = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    pointed = event.type === "pointerleave" ? {} : { title, x: ((event.clientX - box.left) / box.width) * 100 };
    patch(event.currentTarget.closest("figure"), content());
  };
  function content() {
    const distance = (one) => Math.abs(x(one) - pointed.x);
    const chosen = pointed.title === title && points.reduce((a, b) => (distance(b) < distance(a) ? b : a));
    return [
      node("figcaption", {}, title, chosen && time(chosen.at)),
      node(
        "div",
        { class: "scale", "aria-hidden": "true" },
        [text(top), text(top / 2), "0"].map((mark) => node("span", {}, mark)),
      ),
      node(
        "svg",
        {
          viewBox: "0 0 100 100",
          preserveAspectRatio: "none",
          role: "img",
          "aria-label": summary,
          onpointermove: point,
          onpointerleave: point,
        },
        node("path", { class: "grid", d: `M0 0H100M0 50H100M0 100H100${chosen ? `M${x(chosen)} 0V100` : ""}` }),
        PAINTING_ORDER.map((i) => fields[i] && node("path", { class: `line${i}`, d: course(fields[i]) })),
      ),
      node("div", { class: "times" }, time(first.at), time(last.at)),
      node(
        "div",
        { class: "legend" },
        (sorted ? fields.toSorted() : fields).map((field) =>
          node(
            "span",
            { class: `line${fields.indexOf(field)}` },
            `${lines[field]} `,
            node("b", {}, text((chosen || last)[field])),
          ),
        ),
      ),
    ];
  }
  return node("figure", {}, content());
}
