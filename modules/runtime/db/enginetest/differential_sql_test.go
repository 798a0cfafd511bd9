package enginetest_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"time"
	"uuid"

	"holon/modules/storage"
)

const ledgerSchema = `
CREATE TABLE accounts (
	id      integer PRIMARY KEY,
	name    text NOT NULL,
	code    varchar(3) CHECK (code NOT LIKE 'X%'),
	rank    smallint,
	cents   bigint NOT NULL DEFAULT 0,
	balance numeric(20, 2) NOT NULL DEFAULT 0,
	rate    numeric,
	weight  double precision,
	active  boolean NOT NULL DEFAULT 'yes',
	token   uuid,
	photo   bytea,
	seen    timestamptz,
	born    date
);
CREATE UNIQUE INDEX accounts_by_name ON accounts (lower(name));
CREATE TABLE entries (
	id      integer PRIMARY KEY,
	account integer NOT NULL REFERENCES accounts ON DELETE CASCADE,
	amount  numeric(7, 2) NOT NULL,
	paid    numeric(7, 2) NOT NULL DEFAULT 0.10,
	taxed   numeric(9, 2) GENERATED ALWAYS AS (amount * 1.19) STORED,
	CHECK (amount + paid <> 0.3)
);
CREATE TABLE currencies (code char(3) PRIMARY KEY);
CREATE VIEW totals AS SELECT account, sum(amount) AS total, count(*) AS n FROM entries GROUP BY account;
INSERT INTO accounts (id, name, balance) VALUES (1, 'Özlem', 0.30), (2, 'Über Uns', 123456789012345678.91), (3, '100% a_b', 0.1), (4, 'C:\temp', 0);
INSERT INTO entries (id, account, amount) VALUES (1, 1, 0.10), (2, 1, 0.25), (3, 1, -0.35), (4, 2, 1.005);`

// statementTemplates have {kind} for an argument, and <kind> for generated SQL. Each query has a total order.
var statementTemplates = []string{
	`INSERT INTO accounts (id, name, balance) VALUES ({id}, {text}, {decimal}) RETURNING *`,
	`INSERT INTO accounts (id, name, code, rank) VALUES ({id}, {text}, {code}, {number}), ({id}, {text}, NULL, 2.5) ON CONFLICT DO NOTHING`,
	`INSERT INTO accounts AS a (id, name, balance) VALUES ({id}, {text}, <literal>)
		ON CONFLICT (lower(name)) DO UPDATE SET balance = a.balance + excluded.balance / 3 RETURNING id, balance`,
	`INSERT INTO entries VALUES ({id}, {id}, {decimal}, {decimal}) RETURNING *`,
	`INSERT INTO entries (id, account, amount) SELECT id + 6, id, <decimal> FROM accounts WHERE id = {kept id} ON CONFLICT (id) DO NOTHING RETURNING *`,
	`INSERT INTO currencies VALUES ({code}) ON CONFLICT DO NOTHING RETURNING trim(code)`,
	`UPDATE accounts SET balance = balance + {decimal} WHERE id = {kept id} RETURNING balance, CAST(balance AS text)`,
	`UPDATE accounts SET balance = balance - 0.10 WHERE balance - 0.10 >= <literal>`,
	`UPDATE accounts SET balance = <decimal>, rate = {decimal} WHERE id = {kept id} RETURNING balance, rate`,
	`UPDATE accounts SET (rank, cents) = (rank + {small}, <decimal>) WHERE id = {kept id} RETURNING rank, cents`,
	`UPDATE accounts SET (balance, code) = (SELECT sum(amount) / 7, CAST(count(*) AS text) FROM entries WHERE account = accounts.id) WHERE id = {kept id}`,
	`UPDATE accounts SET balance = t.total * 0.035 FROM totals t WHERE t.account = accounts.id AND accounts.id = {kept id} RETURNING balance`,
	`UPDATE accounts SET name = {text}, code = {code} WHERE id = {kept id} RETURNING upper(name), lower(name), code`,
	`UPDATE accounts SET code = lower(code) || 'x' WHERE id = {kept id}`,
	`UPDATE accounts SET rank = {number}, cents = {number} WHERE id = {kept id} RETURNING rank, cents`,
	`UPDATE accounts SET weight = {number}, active = {boolean} WHERE id = {kept id} RETURNING weight, active`,
	`UPDATE accounts SET token = {uuid}, photo = {bytes} WHERE id = {kept id} RETURNING token, photo`,
	`UPDATE accounts SET seen = {time}, born = {time} WHERE id = {kept id} RETURNING seen, born`,
	`UPDATE accounts SET seen = '2026-01-31 13:00:00+01', born = '2026-01-31', active = 'f', rank = '7' WHERE id = {kept id}`,
	`UPDATE entries SET amount = amount * <literal>, paid = {decimal} WHERE id = {kept id} RETURNING *`,
	`DELETE FROM accounts WHERE id = 4 + {id} AND <condition> RETURNING id`,
	`DELETE FROM entries WHERE id = 4 + {id} AND amount > 0 RETURNING taxed`,
	`SELECT * FROM accounts ORDER BY <column>, <column> DESC, id`,
	`SELECT id, <decimal> AS d FROM accounts ORDER BY d DESC, id`,
	`SELECT id FROM accounts WHERE <condition> ORDER BY id`,
	`SELECT id FROM accounts WHERE <condition> OR NOT <condition> AND <condition> ORDER BY <decimal>, 1`,
	`SELECT id FROM accounts WHERE lower(name) LIKE lower({search}) ESCAPE '\' ORDER BY id`,
	`SELECT id FROM accounts WHERE name LIKE {pattern} OR name NOT ILIKE {pattern} || '%' ORDER BY id`,
	`SELECT id FROM accounts WHERE name LIKE '%uns%' OR name LIKE '%!%%' ESCAPE '!' OR upper(name) LIKE '_ZLEM' ORDER BY id`,
	`SELECT id FROM accounts WHERE token IN ({valid uuid}, 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11') OR active = 'no' ORDER BY id`,
	`SELECT id FROM accounts WHERE seen BETWEEN '2026-01-31T12:00:00Z' AND {valid time} OR (born, id) > ({valid time}, {id}) ORDER BY id`,
	`SELECT id, cents / rank, cents % rank, weight / rank, 'n' || rank + 1 FROM accounts WHERE id = {id}`,
	`SELECT sum(balance), avg(balance), min(balance * 1.5), max(balance), sum(cents % 99999) / 100, sum(rank) / count(rank) FROM accounts WHERE id > {id}`,
	`SELECT account, sum(amount) total FROM entries GROUP BY account HAVING sum(amount) > 0 ORDER BY total, account`,
	`SELECT a.id, t.total, coalesce(t.total / t.n, 0) FROM accounts a LEFT JOIN totals t ON t.account = a.id ORDER BY t.account DESC, a.id`,
	`SELECT a.id, e.id FROM accounts a LEFT JOIN entries e ON e.account = a.id AND e.taxed > a.balance * 0.5 ORDER BY e.id, a.id`,
	`SELECT sum(balance) OVER (ORDER BY rank, id ROWS 1 PRECEDING), lag(rate, 1, 0) OVER w - balance FROM accounts WINDOW w AS (ORDER BY code, id)
		ORDER BY id`,
	`WITH RECURSIVE years (n, saved) AS (SELECT 0, CAST(balance AS numeric) FROM accounts WHERE id = {id}
		UNION ALL SELECT n + 1, saved * 1.05 FROM years WHERE n < 3) SELECT saved FROM years ORDER BY n`,
	`SELECT amount + 0 AS x FROM entries UNION ALL SELECT 100000.5 UNION ALL SELECT NULL ORDER BY x`,
	`SELECT sum(x) FILTER (WHERE x > 0), sum(DISTINCT x) FROM (SELECT amount - paid AS x FROM entries) AS due`,
	`SELECT id FROM accounts WHERE balance > (SELECT avg(amount) FROM entries WHERE account = accounts.id) ORDER BY id`,
	`SELECT CAST(rate AS integer), CAST(rate AS numeric(6, 1)), CAST(CAST({valid uuid} AS uuid) AS text) FROM accounts WHERE id = {id}`,
	`UPDATE accounts SET balance = balance - {valid decimal} WHERE id = {kept id} AND $1 > 0.0 RETURNING balance, $1 / 100 * balance`,
	`SELECT count(*) FROM accounts WHERE {id} = 1 OR balance <= $1`,
	`SELECT count(*) FROM accounts HAVING count(*) > {digits} OR avg(id) < {digits}`,
	`SELECT id FROM accounts WHERE 0 IN (balance, rate) OR id > 1.5 * {valid decimal} OR {valid decimal} IN (rate, balance) ORDER BY id`,
	`SELECT id, born + 30, 2 + born - 1, born - CAST('2026-01-01' AS date), CAST(born AS text), date(seen), CAST(name AS varchar(2)) FROM accounts
		WHERE born < CURRENT_DATE - 7 AND (date(seen) <> {valid time} OR date(seen) = born) ORDER BY id`,
	`SELECT sum(id), max(due) FROM (SELECT id, NULL AS due FROM accounts UNION ALL SELECT amount, taxed FROM entries) AS lines`,
	`SELECT CASE WHEN balance * 2 > 0.5 THEN '1.10' ELSE '1.1' END, count(*) FROM accounts GROUP BY 1 ORDER BY 1`,
	`SELECT count(*) OVER (ORDER BY amount RANGE BETWEEN 15 PRECEDING AND CURRENT ROW) FROM entries ORDER BY id`,
	`SELECT id FROM accounts ORDER BY coalesce(weight, balance), id`,
	`SELECT * FROM entries ORDER BY id`,
}

// generatedStatement is a statement with its arguments. template is its index in statementTemplates.
type generatedStatement struct {
	template int
	text     string
	args     []any
}

type statementGenerator struct{ *rand.Rand }

var placeholder = regexp.MustCompile(`\{[a-z ]+\}|<[a-z]+>`)

func (g statementGenerator) statement() generatedStatement {
	s := generatedStatement{template: g.IntN(len(statementTemplates))}
	s.text = placeholder.ReplaceAllStringFunc(statementTemplates[s.template], func(p string) string {
		if p[0] == '<' {
			return g.sql(strings.Trim(p, "<>"), 3)
		}
		s.args = append(s.args, g.argument(strings.Trim(p, "{}")))
		return "$" + strconv.Itoa(len(s.args))
	})
	return s
}

func pick[T any](g statementGenerator, choices ...T) T { return choices[g.IntN(len(choices))] }

// sql returns SQL of a kind, for the table accounts.
func (g statementGenerator) sql(kind string, depth int) string {
	switch {
	case kind == "column":
		return pick(g, "code", "rank", "balance", "rate", "weight", "token", "seen", "born", "active", "lower(name)")
	case kind == "literal":
		return pick(g, "0.10", "0.20", "0.30", "-0.30", "1.005", "3", "0", "2.5", "100000.10", "123456789012345678.91", "0.0001")
	case kind == "condition":
		return g.sql("decimal", 2) + pick(g, " > ", " >= ", " = ", " <> ", " IS DISTINCT FROM ") + g.sql(pick(g, "literal", "decimal"), 1)
	case depth == 0:
		return pick(g, "balance", "accounts.balance", "rate")
	}
	inner := g.sql("decimal", g.IntN(depth))
	other := pick(g, g.sql("decimal", g.IntN(depth)), g.sql("literal", 0), "(rank % 10)", "(cents % 100)")
	return pick(g,
		inner+pick(g, " + ", " - ", " * ")+other,
		inner+pick(g, " / ", " % ")+"nullif("+other+", 0)", // the engines may evaluate the parts of a condition in any order
		other+pick(g, " + ", " - ", " * ")+inner,
		"("+inner+pick(g, " + ", " - ", " * ")+other+")",
		"-("+inner+")",
		pick(g, "abs", "round", "floor", "ceil", "trunc")+"("+inner+")",
		pick(g, "round", "trunc")+"("+inner+", "+pick(g, "1", "3", "-1")+")",
		pick(g, "coalesce", "nullif")+"("+inner+", "+other+")",
		"CASE WHEN active THEN "+other+" ELSE "+inner+" END",
	)
}

// argument returns a value of a kind. Unless the kind says otherwise, it may not fit its column.
func (g statementGenerator) argument(kind string) any {
	token := uuid.MustParse("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a1" + pick(g, "1", "2"))
	at := time.Date(2026, 1, 31, g.IntN(48), 30, 0, 123456000, time.FixedZone("", pick(g, 0, 9, -5)*3600))
	switch kind {
	case "id":
		return 1 + g.IntN(12)
	case "kept id": // whether a value that does not fit is refused if there is no row for it depends on PostgreSQL's plan
		return 1 + g.IntN(4)
	case "digits":
		return strconv.Itoa(g.IntN(12))
	case "valid decimal":
		return pick[any](g, "0.10", "-0.30", 0.2, -5.0, 0, 19, "1.005")
	case "small":
		return g.IntN(20000)
	case "number":
		return pick[any](g, 0, 1, -7, 40000, 32767, int64(math.MaxInt64), 1.5, 2.0, " 12 ", "abc", "1.5", "", true, nil)
	case "decimal":
		return pick[any](g, "0.10", "0.20", "-0.30", 0.1, 0.2, -0.3, "1.005", 1.005, "-0.004", 7, "1e2", "99999.995", "123456789012345678.91", "1,5", nil,
			fmt.Sprintf("%d.%03d", g.IntN(100), g.IntN(1000)))
	case "text":
		return pick[any](g, "Özlem", "özlem", "ÖZLEM", "Über Uns", "Москва", "МОСКВА", "ΟΔΟΣ", "İpek", "Straße", "100% a_b", "100 Euro", "axb", `C:\temp`,
			"[a*?]", "ab", "", []byte("bytes"), "a\x00b", "\xff", 5)
	case "code":
		return pick[any](g, "abc", "äöü", "abcd", "abc  ", "Xa", "xa", "", nil)
	case "search":
		return storage.Containing(pick(g, "özlem", "ÜBER", "москва", "100%", "a_b", `C:\temp`, `\`, "[a*", "?", "ipek", "οδοσ", "SS", ""))
	case "pattern":
		return pick(g, "%uns%", "%Uns", "_zlem", "ö%", "%\\%%", "a_b", "[%", "%*?]", `C:\\%`, "%", "")
	case "boolean":
		return pick[any](g, true, false, "yes", "F", " on ", "maybe", 1, nil)
	case "valid uuid":
		return pick[any](g, token, token.String(), strings.ToUpper(token.String()), token[:], "{"+strings.ReplaceAll(token.String(), "-", "")+"}")
	case "uuid":
		return pick(g, g.argument("valid uuid"), g.argument("valid uuid"), "abc", 5, nil)
	case "bytes":
		return pick[any](g, []byte{0, 255}, []byte{}, "0123", `\x00ff`, `a\\b\001`, `a\b`, 5, nil)
	case "valid time":
		return pick[any](g, at, at.Format(time.RFC3339Nano), at.Format(time.DateOnly))
	default:
		return pick(g, g.argument("valid time"), g.argument("valid time"), g.argument("valid time"), "2026-02-30", "soon", 5, nil)
	}
}
