package bench

import (
	"crypto/ed25519"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/require"

	"holon/modules/user"
)

// customer is a user who has signed in.
type customer struct{ id, token string }

// newCustomers signs tokens directly, in the format of the user module. Signing up and signing in would hash two passwords per
// customer, which takes minutes.
func newCustomers(t testing.TB, count int, keyID string, key ed25519.PrivateKey) []customer {
	customers := make([]customer, count)
	now := time.Now()
	for i := range customers {
		id := uuid.NewV7().String()
		token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, jwt.RegisteredClaims{
			Issuer: user.Issuer, Audience: jwt.ClaimStrings{user.Audience}, Subject: id, ID: uuid.New().String(),
			IssuedAt: jwt.NewNumericDate(now), ExpiresAt: jwt.NewNumericDate(now.Add(time.Hour)),
		})
		token.Header["kid"] = keyID
		signed, err := token.SignedString(key)
		require.NoError(t, err)
		customers[i] = customer{id: id, token: signed}
	}
	return customers
}

// insertCustomerRows inserts a row for each customer. In row, %[1]s stands for the customer's ID.
func insertCustomerRows(t testing.TB, db *sql.DB, into, row string, customers []customer) {
	rows := make([]string, len(customers))
	for i, c := range customers {
		rows[i] = fmt.Sprintf(row, c.id)
	}
	execute(t, db, "INSERT INTO "+into+" VALUES "+strings.Join(rows, ", "))
}

// moduleTables locates a module's tables: an SQLite file, or a PostgreSQL schema named by prefix.
type moduleTables struct {
	db     *sql.DB
	prefix string
}

// addAccounts inserts the rows that a sign-up would create in the modules user and order.
func addAccounts(t testing.TB, count int, users, orders moduleTables) []customer {
	var keyID string
	var key []byte
	require.NoError(t, users.db.QueryRow("SELECT id, private_key FROM "+users.prefix+"signing_keys WHERE state = 'current'").Scan(&keyID, &key))
	customers := newCustomers(t, count, keyID, key)
	const hashLength = 97
	insertCustomerRows(t, users.db, users.prefix+"accounts (id, name, email, email_key, password_hash, admin, version, created_at, updated_at)",
		"('%[1]s', 'Ada Lovelace', '%[1]s@example.com', '%[1]s@example.com', '"+strings.Repeat("-", hashLength)+"', false, 1, 1, 1)", customers)
	insertCustomerRows(t, orders.db, orders.prefix+"customers (user_id, version, deleted)", "('%[1]s', 1, false)", customers)
	return customers
}
