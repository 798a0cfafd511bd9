package portable

import (
	"database/sql/driver"
	"fmt"
	"sync"
	"time"

	"modernc.org/sqlite"
)

// decimalCollation has the name of the one in the sqlite3 shell, so the shell can sort and check such columns too.
const decimalCollation = "decimal"

// Register gives all later SQLite connections of the process what adapted columns need: a check or a backup reads their indexes too.
// It is called late and ignores names that are taken, so that a program which registers its own now() still starts.
var Register = sync.OnceFunc(func() {
	_ = sqlite.RegisterCollationUtf8(decimalCollation, compareDecimals)
	_ = sqlite.RegisterScalarFunction("now", 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		return FormatTime(time.Now())
	})
	_ = sqlite.RegisterDeterministicScalarFunction("timestamptz", 1, func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
		if args[0] == nil {
			return nil, nil
		}
		return normalTime(fmt.Sprint(args[0]))
	})
})
