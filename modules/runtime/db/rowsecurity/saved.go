package rowsecurity

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/tenanttables"
)

// Saved has the condition of each table of a file, and nil for a shared one. After going back, the release before needs it for the tables
// that it does not know, because views and triggers may use them.
//
// The file keeps it as JSON in the view holon_policies. It belongs to the schema, so a view saves each copy of the rows from skipping it.
type Saved map[string]*tenanttables.Condition

// ReadSaved returns what the latest release has saved. It is empty if none has.
func ReadSaved(ctx context.Context, db sqlrows.Querier) (saved Saved, err error) {
	var exists bool
	var text []byte
	err = db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'holon_policies')`).Scan(&exists)
	if err == nil && exists {
		err = db.QueryRowContext(ctx, `SELECT tables FROM holon_policies`).Scan(&text)
	}
	saved = Saved{}
	if err == nil && exists {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil {
		return nil, fmt.Errorf("read the view holon_policies: %w", err)
	}
	return saved, nil
}

// save writes only if the declarations have changed.
func (s *Schema) save(ctx context.Context, db sqlconn.DBTX) error {
	before, err := ReadSaved(ctx, db)
	if err != nil || reflect.DeepEqual(before, s.saved) {
		return err
	}
	text, _ := json.Marshal(s.saved) // it has only strings and booleans
	create := `CREATE VIEW holon_policies (tables) AS SELECT ` + sqlconn.QuoteText(string(text))
	if _, err := db.ExecContext(ctx, `SAVEPOINT policies; DROP VIEW IF EXISTS holon_policies; `+create+`; RELEASE policies`); err != nil {
		return fmt.Errorf("save the policies: %w", err)
	}
	return nil
}
