// Numbers, sizes and times as text.

const number = (value) => value.toLocaleString("en");

const count = (value, one, many = `${one}s`) => `${number(value)} ${value === 1 ? one : many}`;

const duration = (ms) => {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Math.round(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.round(ms / 3_600_000)} h`;
  return `${Math.round(ms / 86_400_000)} days`;
};

const size = (bytes) => {
  if (bytes < 1024) return count(bytes, "byte");
  const power = Math.min(Math.floor(Math.log2(bytes) / 10), 3);
  return `${(bytes / 1024 ** power).toFixed(1)} ${["KiB", "MiB", "GiB"][power - 1]}`;
};

const TIME = new Intl.DateTimeFormat(undefined, { timeStyle: "medium" });
const DATE_AND_TIME = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });

/** A time in milliseconds since 1970, with its date unless that is today. A job may be due beyond the last date. */
const when = (ms) => {
  const date = new Date(ms);
  if (!ms || Number.isNaN(date.getTime())) return null;
  return (date.toDateString() === new Date().toDateString() ? TIME : DATE_AND_TIME).format(date);
};
