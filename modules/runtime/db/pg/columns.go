package pg

import (
	"context"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/deploy/migrate"
)

// selectColumns lists the columns of a schema, apart from those of partitions and of holon's own tables. A domain may demand a value or
// give a default, and the kind of an array includes that of its elements.
const selectColumns = `SELECT relname::text, attname::text, concat(t.typcategory, element.typcategory),
		(attnotnull OR t.typnotnull) AND NOT has_default AND relkind IN ('r', 'p'), has_default, attgenerated <> '',
		relkind IN ('v', 'm'), CASE WHEN relkind = 'v' AND NOT relhastriggers THEN NOT pg_column_is_updatable(c.oid, attnum, false) ELSE relkind = 'm' END,
		CASE WHEN t.typnamespace = relnamespace THEN format_type(t.oid, NULL) ELSE '' END,
		(SELECT coalesce(string_agg(label, E'\n'), '') FROM (
			SELECT enumlabel AS label FROM pg_enum WHERE enumtypid IN (t.oid, t.typelem, t.typbasetype)
			UNION ALL SELECT field.attname FROM pg_attribute field
				WHERE field.attrelid IN (t.typrelid, element.typrelid) AND field.attnum > 0 AND NOT field.attisdropped) AS labels),
		pg_get_serial_sequence(c.oid::regclass::text, attname) IS NOT NULL,
		relrowsecurity, relrowsecurity AND relforcerowsecurity, EXISTS (SELECT FROM pg_policy WHERE polrelid = c.oid),
		attidentity = 'a', c.oid::bigint, attnum, t.typname::text, atttypmod,
		(SELECT coalesce(string_agg(typname, ' '), '') FROM pg_cast JOIN pg_type wider ON wider.oid = casttarget
			WHERE castsource = t.oid AND castcontext = 'i' AND (wider.typname NOT IN ('float4', 'float8') OR t.typname = 'float4'))
	FROM pg_class c JOIN pg_attribute ON attrelid = c.oid JOIN pg_type t ON t.oid = atttypid
		LEFT JOIN pg_type element ON element.oid = t.typelem AND t.typcategory = 'A',
		LATERAL (SELECT atthasdef OR attidentity <> '' OR t.typdefault IS NOT NULL AS has_default) AS defaults
	WHERE relnamespace = to_regnamespace($1) AND relkind IN ('r', 'p', 'v', 'm') AND NOT relispartition AND NOT starts_with(relname, 'holon_')
		AND attnum > 0 AND NOT attisdropped ORDER BY relname, attnum`

func readColumns(ctx context.Context, db sqlrows.Querier, schema string) (all []migrate.Column, err error) {
	var c migrate.Column
	var modifier int
	fields := []any{
		&c.Table, &c.Name, &c.Category, &c.Required, &c.HasDefault, &c.IsGenerated, &c.IsInView, &c.IsReadOnly,
		&c.OwnType, &c.Labels, &c.HasSequence, &c.HasRowSecurity, &c.IsForced, &c.HasPolicy, &c.IsAlwaysIdentity,
		&c.TableID, &c.Number, &c.Type, &modifier, &c.WiderTypes,
	}
	err = sqlrows.ForEach(ctx, db, selectColumns, []any{sqlconn.QuoteName(schema)}, fields, func() {
		c.Size, c.Scale = decodeModifier(c.Type, modifier)
		all = append(all, c)
	})
	return all, err
}

// decodeModifier returns the values for migrate.Column's Size and Scale. After a header of 4, the modifier of a numeric has the precision in
// its upper 16 bits, and the scale as a signed number in its lowest 11.
func decodeModifier(typeName string, modifier int) (size, scale int) {
	isNumeric := typeName == "numeric" || typeName == "_numeric"
	if !isNumeric || modifier < 0 {
		return modifier, 0
	}
	bits := modifier - 4
	precision := bits >> 16
	scale = bits&0x3ff - bits&0x400
	return max(precision-scale, 0), scale
}

// selectObjects lists the values for migrate.Schema.Objects.
const selectObjects = `SELECT concat(oid, conname) FROM pg_constraint WHERE connamespace = to_regnamespace($1)
	UNION ALL SELECT concat(oid, proname) FROM pg_proc WHERE pronamespace = to_regnamespace($1)
	UNION ALL SELECT concat(oid, typname) FROM pg_type WHERE typnamespace = to_regnamespace($1)
	UNION ALL SELECT concat(oid, relname) FROM pg_class WHERE relnamespace = to_regnamespace($1) AND relkind = 'S'
	UNION ALL SELECT p.oid::text FROM pg_policy p JOIN pg_class c ON c.oid = polrelid WHERE relnamespace = to_regnamespace($1)
	UNION ALL SELECT concat_ws(' ', attrelid, attnum, atttypid, atttypmod, atthasdef) FROM pg_attribute JOIN pg_class ON oid = attrelid
		WHERE relnamespace = to_regnamespace($1) AND relkind IN ('r', 'p') AND attnum > 0`

func readSchema(ctx context.Context, db sqlrows.Querier, name string) (s migrate.Schema, err error) {
	if s.Columns, err = readColumns(ctx, db, name); err != nil {
		return s, err
	}
	var object string
	add := func() { s.Objects = append(s.Objects, object) }
	err = sqlrows.ForEach(ctx, db, selectObjects, []any{sqlconn.QuoteName(name)}, []any{&object}, add)
	return s, err
}
