package tenantrows_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

const isOwn = `tenant = current_setting('app.tenant')`

func TestColumnDecidesAndNotWhatThePolicyShows(t *testing.T) {
	t.Parallel()
	p := onPostgres(t)
	m := open(t, p, `CREATE TABLE templates (tenant text, is_public boolean);`+
		policy("templates", `USING (`+isOwn+` OR tenant IS NULL OR is_public)`)+
		`CREATE TABLE notes (tenant text, is_archived boolean);`+policy("notes", `USING (`+isOwn+` AND NOT is_archived)`)+
		`CREATE TABLE audit (tenant text);`+policy("audit", `FOR SELECT USING (`+isOwn+`)`)+
		`CREATE TABLE offers (tenant text, buyer text);`+policy("offers", `USING (`+isOwn+`)`)+
		`CREATE POLICY buyers ON offers FOR SELECT USING (buyer = current_setting('app.tenant'));
		CREATE TABLE totals (tenant text, n int);`+protect("totals")+`
		CREATE FUNCTION count_down() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE totals SET n = n - 1; RETURN NULL; END $$;
		CREATE TRIGGER first BEFORE DELETE ON notes EXECUTE FUNCTION count_down();
		CREATE CONSTRAINT TRIGGER last AFTER DELETE ON notes INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION count_down();`)
	m.exec(`INSERT INTO templates VALUES ('a', true), ('a', false), ('b', true), (NULL, false);
		INSERT INTO notes VALUES ('a', true), ('b', true); INSERT INTO audit VALUES ('a'), ('b');
		INSERT INTO offers VALUES ('a', 'b'), ('b', 'a'); INSERT INTO totals VALUES ('b', 1)`)

	require.Len(t, m.export("a", 1<<20), 5)
	require.EqualValues(t, 5, m.delete("a"))
	require.ElementsMatch(t, []string{"b", "-"}, m.values(`SELECT coalesce(tenant, '-') FROM templates`))
	for _, table := range []string{"notes", "audit", "offers"} {
		require.Equal(t, "b:1", m.owners(table), table)
	}
	require.Equal(t, []string{"1"}, m.values(`SELECT n FROM totals`))
}

func TestTextThatIsOnlyEqualBelongsToAnotherTenant(t *testing.T) {
	t.Parallel()
	m := open(t, onPostgres(t), `CREATE EXTENSION citext SCHEMA public; CREATE DOMAIN code AS varchar(4);
		CREATE TABLE loose (tenant citext);`+policy("loose", `USING (tenant = current_setting('app.tenant')::citext)`)+
		`CREATE TABLE "Short" ("Tenant" code);`+policy(`"Short"`, `USING ("Tenant" = current_setting('app.tenant'))`)+
		`CREATE TABLE padded (tenant char(6));`+protect("padded"))
	m.exec(`INSERT INTO loose VALUES ('acme'), ('ACME'); INSERT INTO "Short" VALUES ('acme'); INSERT INTO padded VALUES ('acme'), ('a')`)

	require.Zero(t, m.delete("acme-inc"))
	require.EqualValues(t, 3, m.delete("acme"))
	require.Equal(t, "ACME:1", m.owners("loose"))
	require.Equal(t, "a:1", m.owners("padded"))
}

func TestPartitionsInheritanceAndMaterializedViews(t *testing.T) {
	t.Parallel()
	m := open(t, onPostgres(t), `CREATE TABLE readings (tenant text, n int) PARTITION BY HASH (n);
		CREATE TABLE readings_0 PARTITION OF readings FOR VALUES WITH (MODULUS 2, REMAINDER 0);
		CREATE TABLE readings_1 PARTITION OF readings FOR VALUES WITH (MODULUS 2, REMAINDER 1);
		CREATE TABLE animals (tenant text); CREATE TABLE cats (lives int) INHERITS (animals);
		CREATE MATERIALIZED VIEW sums AS SELECT tenant, sum(n) FROM readings GROUP BY tenant;
		CREATE MATERIALIZED VIEW all_sums AS SELECT * FROM sums;`+protect("readings", "readings_1", "animals", "cats"))
	m.exec(`INSERT INTO readings SELECT tenant, n FROM generate_series(1, 20) n, unnest('{a,b}'::text[]) tenant;
		INSERT INTO animals VALUES ('a'); INSERT INTO cats VALUES ('a', 9), ('b', 9);
		REFRESH MATERIALIZED VIEW sums; REFRESH MATERIALIZED VIEW all_sums`)

	lines := m.export("a", 1)
	require.Len(t, lines, 22)
	require.Equal(t, m.export("a", 1<<20), lines)
	require.Contains(t, lines, `{"module":"order","table":"cats","row":{"tenant":"a","lives":9}}`)
	require.EqualValues(t, 22, m.delete("a"))
	require.Equal(t, "b:20", m.owners("readings"))
	require.Equal(t, "b:1", m.owners("animals"))
	require.Equal(t, "b:1", m.owners("all_sums"))
}

func TestCheckOnPostgresNamesAllTablesAtOnce(t *testing.T) {
	t.Parallel()
	m := open(t, onPostgres(t), `CREATE TABLE deals (buyer text, seller text);`+
		policy("deals", `USING (buyer = current_setting('app.tenant') OR seller = current_setting('app.tenant'))`)+
		`CREATE TABLE forced (tenant text); ALTER TABLE forced FORCE ROW LEVEL SECURITY;
		CREATE TABLE ledger (tenant text); CREATE RULE append_only AS ON DELETE TO ledger DO INSTEAD NOTHING;
		CREATE TABLE locked (tenant text); REVOKE DELETE ON locked FROM CURRENT_USER;
		CREATE TABLE animals (tenant text, id int PRIMARY KEY); CREATE TABLE cats () INHERITS (animals);
		CREATE SCHEMA audit; CREATE TABLE audit.log (old jsonb); CREATE TABLE audit.marks (animal int REFERENCES animals);
		CREATE FUNCTION write_log(jsonb) RETURNS void LANGUAGE sql AS 'INSERT INTO audit.log VALUES ($1)';
		CREATE FUNCTION log() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM write_log(to_jsonb(OLD)); RETURN NULL; END $$;
		CREATE TRIGGER logged AFTER DELETE ON animals FOR EACH ROW EXECUTE FUNCTION log();`+
		protect("forced", "ledger", "locked", "animals"), "cats")
	m.exec(`CREATE TABLE pets (tenant text, animal int REFERENCES animals ON DELETE CASCADE);` + protect("pets"))

	m.requireRefusal("the table deals name several tenant columns (buyer, seller)", "ALTER TABLE forced NO FORCE", "the rule append_only",
		"lacks a right on the table locked", "the table cats inherits", "of the table marks lets a shared row",
		"the trigger logged inserts into the shared table log", "of the table pets can refer to another tenant's row")
}

func TestAdoptedSchemaAndForeignTables(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	storagetest.AsAdmin(t, address, `CREATE SCHEMA legacy`, `CREATE TABLE legacy.customers (tenant text)`,
		`ALTER TABLE legacy.customers ENABLE ROW LEVEL SECURITY`, `CREATE POLICY own_rows ON legacy.customers USING (`+isOwn+`)`,
		`CREATE FOREIGN DATA WRAPPER unused`, `CREATE SERVER elsewhere FOREIGN DATA WRAPPER unused`,
		`CREATE FOREIGN TABLE legacy.rates (tenant text) SERVER elsewhere`, `CREATE FOREIGN TABLE legacy.remote (tenant text) SERVER elsewhere`,
		`INSERT INTO legacy.customers VALUES ('a'), ('b') RETURNING tenant`)
	p := storagetest.PostgresParams(t, address)
	p.Adopt = "legacy"
	m := open(t, p, `SELECT 1;`, "rates")
	m.requireRefusal("nothing says whose rows the table remote has")

	m.exec(`DROP FOREIGN TABLE legacy.remote`)
	require.Equal(t, []string{`{"module":"order","table":"customers","row":{"tenant":"a"}}`}, m.export("a", 100))
	require.EqualValues(t, 1, m.delete("a"))
	require.Equal(t, "b:1", m.owners("legacy.customers"))
}

const (
	myTenant     = `CREATE FUNCTION my_tenant() RETURNS text LANGUAGE sql STABLE AS $$ SELECT current_setting('app.tenant') $$;`
	isSharedWith = `shared_with = current_setting('app.tenant')`
)

func TestColumnThatMayOnlyShareARowIsNoOwner(t *testing.T) {
	t.Parallel()
	schema := myTenant
	var phrases []string
	for table, policies := range map[string][]string{
		"two_policies": {`USING (tenant = my_tenant())`, `FOR SELECT USING (` + isSharedWith + `)`},
		"two_writers":  {`USING (tenant = my_tenant())`, `FOR UPDATE USING (` + isSharedWith + `)`},
		"one_policy":   {`USING (tenant = my_tenant() OR ` + isSharedWith + `)`},
		"read_only":    {`FOR SELECT USING (NOT is_hidden AND (tenant IN (SELECT my_tenant()) OR ` + isSharedWith + `))`},
		"any_insert":   {`FOR INSERT WITH CHECK (true)`, `FOR SELECT USING (` + isSharedWith + `)`},
		"public_reads": {`USING (tenant = my_tenant())`, `FOR SELECT USING (true)`},
	} {
		schema += `CREATE TABLE ` + table + ` (tenant text, shared_with text, is_hidden boolean);` + policy(table, policies[0])
		for _, clauses := range policies[1:] {
			schema += `CREATE POLICY other ON ` + table + ` ` + clauses + `;`
		}
		phrases = append(phrases, "CREATE POLICY own_tenant ON "+table+" AS RESTRICTIVE")
	}
	open(t, onPostgres(t), schema).requireRefusal(phrases...)
}

func TestRestrictivePolicyOrSharingMakesTheOwnerClear(t *testing.T) {
	t.Parallel()
	m := open(t, onPostgres(t), myTenant+`CREATE TABLE notes (tenant text, shared_with text); CREATE TABLE news (LIKE notes);
		CREATE TABLE posts (tenant text, state varchar(9), published timestamptz);`+
		policy("notes", `USING (tenant = my_tenant() OR `+isSharedWith+`)`)+
		`CREATE POLICY own_tenant ON notes AS RESTRICTIVE USING (`+isOwn+`);`+
		policy("posts", `USING (`+isOwn+` AND tenant = my_tenant() OR state IN ('open', 'done') AND published < now())`)+
		policy("news", `FOR SELECT USING (`+isSharedWith+`)`), "news")
	m.exec(`INSERT INTO notes VALUES ('a', 'b'), ('b', 'a'); INSERT INTO news SELECT * FROM notes; INSERT INTO posts VALUES ('a'), ('b')`)

	require.EqualValues(t, 2, m.delete("b"))
	require.Equal(t, "a:1", m.owners("notes"))
	require.Equal(t, "a:1", m.owners("posts"))
	require.Equal(t, "a:1 b:1", m.owners("news"))
}

// TestSearchesHaveNoTimeout has a type whose comparison fails under any statement timeout, as a search of a large table would.
func TestSearchesHaveNoTimeout(t *testing.T) {
	t.Parallel()
	const isOwnAsText = `USING (tenant::text = current_setting('app.tenant'))`
	m := open(t, onPostgres(t), `CREATE TYPE slow AS ENUM ('a', 'b');
		CREATE FUNCTION is_equal(x slow, y slow) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
			IF current_setting('statement_timeout') <> '0' THEN RAISE 'the search has a timeout'; END IF;
			RETURN x::text = y::text;
		END $$;
		CREATE OPERATOR = (LEFTARG = slow, RIGHTARG = slow, FUNCTION = is_equal);
		CREATE TABLE lines (tenant slow, n int); CREATE TABLE notes (tenant slow, n int PRIMARY KEY);
		CREATE TABLE folders (tenant slow, id slow PRIMARY KEY, parent slow REFERENCES folders, UNIQUE (tenant, id),
			FOREIGN KEY (tenant, parent) REFERENCES folders (tenant, id));`+
		policy("lines", isOwnAsText)+policy("notes", isOwnAsText)+policy("folders", isOwnAsText))
	m.exec(`INSERT INTO lines SELECT 'a', generate_series(1, 9); INSERT INTO notes SELECT * FROM lines;
		INSERT INTO folders VALUES ('a', 'a', 'a'), (NULL, 'b', NULL)`)

	require.Len(t, m.export("a", 1), 19)
	require.EqualValues(t, 19, m.delete("a"))
}
