//! Converts `OpenMetrics` to the older Prometheus text format, which all other collectors read.

use std::collections::BTreeMap;

/// Converts a page of metrics. In the older format, a type is declared for the full name of a series, and the type
/// `info` does not exist.
pub(crate) fn plain_text(page: &str) -> String {
    let mut types = BTreeMap::new();
    for line in page.lines() {
        if let Some(declaration) = line.strip_prefix("# TYPE ")
            && let Some((name, kind)) = declaration.split_once(' ')
        {
            types.insert(name, kind);
        }
    }
    let mut text = String::with_capacity(page.len());
    for line in page.lines() {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        let line = match words[..] {
            ["#", "EOF"] | ["#", "UNIT", ..] => continue,
            ["#", what, name, rest] => match types.get(name) {
                Some(&"counter") => format!("# {what} {name}_total {rest}"),
                Some(&"info") if what == "TYPE" => format!("# TYPE {name}_info gauge"),
                Some(&"info") => format!("# {what} {name}_info {rest}"),
                _ => line.to_owned(),
            },
            _ => line.to_owned(),
        };
        text.push_str(&line);
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::plain_text;

    #[test]
    fn the_older_format_has_the_types_of_its_series() {
        let page = "# HELP q_answers answers.\n# TYPE q_answers counter\nq_answers_total 1\n\
                    # HELP q_node id.\n# TYPE q_node info\nq_node_info{node=\"a\"} 1\n\
                    # HELP q_term term.\n# TYPE q_term gauge\nq_term 3\n# EOF\n";
        let plain = "# HELP q_answers_total answers.\n# TYPE q_answers_total counter\nq_answers_total 1\n\
                     # HELP q_node_info id.\n# TYPE q_node_info gauge\nq_node_info{node=\"a\"} 1\n\
                     # HELP q_term term.\n# TYPE q_term gauge\nq_term 3\n";
        assert_eq!(plain_text(page), plain);
    }
}
