// The view of this node's events.

const eventsTable = (events) => table(events, (event) => `${event.time_ms} ${event.text}`, {
  "When": (event) => when(event.time_ms),
  "Event": (event) => sentence(event.is_problem && [chip("warning", "problem"), " "], prose(event.text)),
});

views.set("events", {
  title: "Events",
  draw: () => {
    const list = dataOf("events");
    const tools = [searchBox("q", "Search events"), filters("only", [["", "All"], ["problem", "Problems"]]), pager(list)];
    const draw = ({ events }) => [events.length > 0 ? eventsTable(events) : paragraph("No event matches."), foot(pager(list))];
    return card("events", "Events on this node", draw, { tools });
  },
});
