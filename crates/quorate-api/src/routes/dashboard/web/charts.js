// The small charts of the last minutes.

/** A chart covers at least this many samples, with the newest one at its right edge. */
const SAMPLES_MIN = 30;

const svg = (tag, attributes, ...children) => {
  const node = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  node.append(...children);
  return node;
};

/** Draws what `valueOf` returns for each sample, from 0 up to the highest value or `topMin`. Gaps stay empty. */
const chart = (samples, valueOf, label, topMin = 0) => {
  const padding = Array(Math.max(SAMPLES_MIN - samples.length, 0)).fill(null);
  const values = [...padding, ...samples.map((sample) => valueOf(sample) ?? null)];
  const top = Math.max(topMin, ...values) || 1;
  const step = (value, n) => {
    if (value === null) return "";
    const command = n > 0 && values[n - 1] !== null ? "L" : "M";
    return `${command}${n},${(26 - (value / top) * 24).toFixed(1)}`;
  };
  const viewBox = `0 0 ${values.length - 1} 28`;
  return svg("svg", { viewBox, class: "line", role: "img", "aria-label": label, preserveAspectRatio: "none" },
    svg("path", { d: values.map(step).join("") }));
};

const trends = () => {
  const samples = dataOf("history")?.samples ?? [];
  const last = samples.at(-1);
  if (!last || errorOf("history")) return null;
  const trend = (label, field, now = number(Math.round(last[field] * 10) / 10)) =>
    tile(label, now, chart(samples, (sample) => sample[field], `${label} over the last few minutes`));
  // An older time must not look current.
  const latency = samples.slice(-5).findLast((sample) => sample.write_ms !== null)?.write_ms;
  return el("dl", { class: "tiles", "data-key": "trends" },
    trend("Writes per second", "writes_per_second"),
    "merged_writes_per_second" in last && trend("Multi-master writes per second", "merged_writes_per_second"),
    trend("Write latency on this node", "write_ms", latency === undefined ? "–" : `${latency.toFixed(1)} ms`));
};
