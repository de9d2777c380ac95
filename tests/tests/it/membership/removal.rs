//! A node that was removed while it was down.

use crate::common::{ctl_at, ctl_ok, three_nodes};

#[test]
fn it_learns_of_that_when_it_returns() {
    let (mut cluster, leader) = three_nodes(&[]);
    let away = (leader + 1) % 3;
    let name = cluster.id(away).to_owned();
    cluster.kill(away);
    cluster.until(|| {
        (ctl_at(cluster.api_address(leader), &format!("remove {name}")).0 == 0).then_some(())
    });
    cluster.start_node(away).unwrap();
    let status = || ctl_at(cluster.api_address(away), "status");
    cluster.until(|| {
        status().1.contains(&format!("{name} was removed from the cluster")).then_some(())
    });

    ctl_ok(cluster.api_address(leader), &format!("add {name}"));
    cluster.until(|| (status().0 == 0).then_some(()));
}
