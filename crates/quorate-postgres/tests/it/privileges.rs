//! The privileges on quorate's tables in a database that grants every new table to the roles of its web API.

use crate::database::Database;

const AS_ON_SUPABASE: &str = "
    CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE backups;
    ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon, authenticated, backups;
    ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON SEQUENCES TO anon, authenticated, backups;
    CREATE TABLE orders (id int)";

/// The number of tables and sequences on which `role` has any privilege.
async fn open_to(database: &Database, role: &str) -> i64 {
    let granted = format!("SELECT FROM aclexplode(relacl) WHERE grantee = '{role}'::regrole");
    database.count(&format!("pg_class WHERE EXISTS ({granted})")).await
}

#[tokio::test]
async fn the_roles_of_web_requests_lose_every_table_of_quorate_and_no_other() {
    for earlier_release in ["", include_str!("released/a754b90f.sql")] {
        let Some(database) = Database::start() else { return };
        database.run(AS_ON_SUPABASE).await;
        database.run(earlier_release).await;
        database.state().await.set("session", "a cookie").await.expect("the server runs");

        let all = "pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'S')";
        assert_eq!(open_to(&database, "backups").await, database.count(all).await);
        for role in ["anon", "authenticated"] {
            assert_eq!(open_to(&database, role).await, 1, "{role} keeps only `orders`");
        }
    }
}
