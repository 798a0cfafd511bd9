package move

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
)

// These values of admin.MovePlan.Engine stand for a module on SQLite and a module without a database. For PostgreSQL, the field holds
// the database's address.
const (
	engineSQLite = "file"
	engineNone   = "none"
)

// describeModule describes a module on this node: its database engine, migrations and settings. Both nodes of a move build this
// description, and the target compares the two.
func describeModule(p *Params, module string) (offer admin.MoveOffer, err error) {
	offer = admin.MoveOffer{
		Module: module, From: p.Node.Name, Release: p.Node.Version, Engine: engineNone,
		Settings: p.Modules.ModuleSettings(module), NodeSettings: p.NodeSettings, BackedUp: p.HasOnDemandBackup(),
	}
	db := p.Modules.Store(module)
	if db == nil {
		return offer, nil
	}
	if offer.Migrations, err = db.Versions(); err != nil {
		return offer, err
	}
	offer.Engine = engineSQLite
	if db.Shared() {
		offer.Engine, offer.StoreID = p.Node.Server(module).Database.Where(), db.StoreID()
	}
	return offer, nil
}

// addSQLiteSizeAndID adds the size and the unique ID of a module's SQLite database to the module's description.
func addSQLiteSizeAndID(ctx context.Context, p *Params, offer *admin.MoveOffer) error {
	err := sqlite.Peek(ctx, p.Node.DataDir, offer.Module, func(ctx context.Context, db sqlconn.DBTX) error {
		return db.QueryRowContext(ctx, "SELECT page_size * page_count FROM pragma_page_size, pragma_page_count").Scan(&offer.Bytes)
	})
	if err == nil {
		offer.StoreID, err = localStoreID(p, offer.Module)
	}
	return err
}

// localStoreID returns the unique ID of a module's database on this node, even if the database could not be opened.
func localStoreID(p *Params, module string) (string, error) {
	db := p.Modules.Store(module)
	switch {
	case db == nil:
		return "", nil
	case db.StoreID() != "" || db.Shared():
		return db.StoreID(), nil
	default:
		return moduledb.RecordedStoreID(p.Node.DataDir, module)
	}
}

// planMove runs on the target node, and checks whether the described module can move here. It returns the plan of the move with any
// warnings, or the reason why the move is refused.
func planMove(ctx context.Context, p *Params, offer admin.MoveOffer, accepted admin.AcceptedLosses) (admin.MovePlan, error) {
	plan := admin.MovePlan{Module: offer.Module, From: offer.From, To: p.Node.Name, Kind: admin.MoveNoFiles, Engine: offer.Engine, Bytes: offer.Bytes}
	own, err := describeModule(p, offer.Module)
	if err == nil {
		err = checkSameDatabaseEngine(ctx, p, offer, own)
	}
	if err == nil {
		plan.FreeBytes, err = usableDiskBytes(p.Node.DataDir, p.MinFreeBytes)
	}
	if err != nil {
		return plan, err
	}
	switch {
	case offer.Engine != engineSQLite:
	case p.Journal.SharesDataDirWith(offer.From):
		plan.Kind = admin.MoveLock
	default:
		plan.Kind = admin.MoveCopy
		if err := p.Journal.CheckCanReceive(offer.Module); err != nil {
			return plan, err
		}
		if err := checkFreeSpace(p.Node.DataDir, offer.Bytes, p.MinFreeBytes); err != nil {
			return plan, err
		}
	}
	migrations, err := compareMigrations(offer, own, plan.To)
	if err != nil {
		return plan, err
	}
	comparison := nodeComparison{source: offer, target: own, sendsMail: slices.Contains(p.MailModules, offer.Module), ignoresDatabaseURL: p.IgnoresDatabaseURL}
	plan.Warnings, err = checkLosses(comparison.losses(), accepted)
	if err != nil {
		return plan, err
	}
	plan.LossesChecked = true
	if migrations != "" {
		when := "while calls wait. Calls fail if that takes more than 4 s"
		if plan.Kind == admin.MoveNoFiles || offer.Stopped {
			when = "when it starts the module"
		}
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("Node %s has newer migrations (%s), and runs them %s. The module cannot move back before node %s is upgraded.",
			plan.To, migrations, when, offer.From))
	}
	if offer.Stopped {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("The module is stopped on node %s. Node %s will start it.", offer.From, plan.To))
	}
	err = estimateCallPause(&plan, offer, p.Node.DataDir, migrations != "")
	return plan, err
}

// checkSameDatabaseEngine returns an error unless both nodes of a move use the same database engine for the module. With PostgreSQL,
// they must also be connected to the same data.
func checkSameDatabaseEngine(ctx context.Context, p *Params, source, target admin.MoveOffer) error {
	const sameDatabaseHint = "start both nodes with the same --database, --database-prefix and --database-modules; holon db copy moves data between files and a server"
	onPostgres := func(offer admin.MoveOffer) bool { return offer.Engine != engineSQLite && offer.Engine != engineNone }
	if !onPostgres(source) || !onPostgres(target) {
		if source.Engine == target.Engine {
			return nil
		}
		return moveRefusedError(sameDatabaseHint, "for %s, node %s has %s and node %s has %s", source.Module, source.From, describeEngine(source.Engine), p.Node.Name, describeEngine(target.Engine))
	}
	// Two machines may reach the same PostgreSQL server by different addresses. So compare the unique IDs stored in the module's
	// schema instead.
	storeID, err := postgresStoreID(ctx, p, source.Module)
	if err == nil && source.StoreID != "" && storeID != source.StoreID {
		return moveRefusedError(sameDatabaseHint, "the database of node %s at %s does not have the data of %s that node %s uses", p.Node.Name, target.Engine, source.Module, source.From)
	}
	return err
}

func describeEngine(engine string) string {
	switch engine {
	case engineSQLite:
		return "a file"
	case engineNone:
		return "no storage"
	default:
		return "the database at " + engine
	}
}

// postgresStoreID returns the ID of the module's store in this node's PostgreSQL database, or "" if there is no such store.
func postgresStoreID(ctx context.Context, p *Params, module string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, p.Timing.CallTimeout)
	defer cancel()
	server := p.Node.Server(module)
	schema, err := server.Schema(module)
	if err != nil {
		return "", err
	}
	pool := server.Database.Open(postgres.SessionOptions{Schema: schema, Name: "holon move", Loose: true}, 1)
	state, err := server.SchemaStateOf(ctx, pool, module)
	if err = errors.Join(err, pool.Close()); err != nil {
		return "", moveRefusedError("check --database on node "+p.Node.Name, "node %s cannot use the database at %s: %v", p.Node.Name, server.Database.Where(), err)
	}
	return state.StoreID, nil
}

// compareMigrations returns an error if the node that receives a module lacks migrations that the sending node has. Otherwise it lists
// the migrations that only the receiving node has.
func compareMigrations(source, target admin.MoveOffer, targetNode string) (newer string, err error) {
	var parts []string
	for _, part := range differingKeys(source.Migrations, target.Migrations) {
		sourceVersion, targetVersion := source.Migrations[part], target.Migrations[part]
		if sourceVersion > targetVersion {
			return "", moveRefusedError("upgrade node "+targetNode+" first", "node %s (release %s) knows the migrations of %s up to %d, and node %s (release %s) has run them up to %d",
				targetNode, target.Release, part, targetVersion, source.From, source.Release, sourceVersion)
		}
		parts = append(parts, fmt.Sprintf("%s from %d to %d", part, sourceVersion, targetVersion))
	}
	return strings.Join(parts, ", "), nil
}

// differingKeys returns the sorted keys whose values differ between two maps. A missing key counts as the zero value.
func differingKeys[V comparable](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return a[key] == b[key] })
}
