package sqliteconn

import (
	"database/sql"
	"database/sql/driver"
	"fmt"
)

// ConvertArguments converts the arguments of a statement to the values that SQLite's driver accepts. It has the rules and the errors of
// database/sql.
func ConvertArguments(args []any) (_ []driver.NamedValue, err error) {
	values := make([]driver.NamedValue, len(args))
	for i, arg := range args {
		v := &values[i]
		*v = driver.NamedValue{Ordinal: i + 1, Value: arg}
		if named, isNamed := arg.(sql.NamedArg); isNamed {
			v.Name = named.Name
			v.Value = named.Value
		}
		if v.Value, err = driver.DefaultParameterConverter.ConvertValue(v.Value); err != nil {
			return nil, fmt.Errorf("sql: converting argument %s type: %w", describeArgument(v), err)
		}
	}
	return values, nil
}

func describeArgument(v *driver.NamedValue) string {
	if v.Name != "" {
		return fmt.Sprintf("with name %q", v.Name)
	}
	return fmt.Sprintf("$%d", v.Ordinal)
}
