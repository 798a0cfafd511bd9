package orms

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"
	"go.uber.org/goleak"
	"gorm.io/gorm"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
)

func TestMain(m *testing.M) {
	// PrepareStmt starts this goroutine and never stops it
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("gorm.io/gorm/internal/lru.NewLRU[...].func1"))
}

//go:embed migrations
var migrations embed.FS

type Author struct {
	ID        int64
	Name      string
	Greeted   bool
	CreatedAt time.Time      `db:"created_at"`
	UpdatedAt time.Time      `db:"updated_at"`
	DeletedAt gorm.DeletedAt `db:"deleted_at"`
	Books     []Book
}

type Book struct {
	ID       int64
	AuthorID int64 `db:"author_id"`
	Title    string
	Price    string
}

var (
	joinedTopic = contract.Topic[string]{Name: "library.joined", Schema: 1,
		Key: func(name string) string { return name }, Version: func(string) int64 { return 1 }}
	greetingSubscriber = contract.Subscriber{Name: "library.greets", Topics: []contract.AnyTopic{joinedTopic}}

	errRefused = errors.New("refused")
)

// library is the test module. Its subscriber marks each new author as greeted.
type library struct {
	node   *modulestest.Node
	sql    *sql.DB
	gorm   *gorm.DB
	sqlx   *sqlx.DB
	outbox *events.Outbox

	mu           sync.Mutex
	handledNames []string
}

func (l *library) populate(db *storage.DB, g *gorm.DB, x *sqlx.DB, outbox *events.Outbox) {
	l.sql, l.gorm, l.sqlx, l.outbox = storage.SQL(db), g, x, outbox
}

func (l *library) greet(ctx context.Context, name string, g *gorm.DB) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.handledNames = append(l.handledNames, name)
	return g.WithContext(ctx).Model(&Author{}).Where("name = ?", name).Update("greeted", true).Error
}

// onBothEngines runs a test on SQLite, in a mode that runs write functions twice, and on PostgreSQL.
func onBothEngines(t *testing.T, test func(*testing.T, *library)) {
	t.Helper()
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.Strict, modulestest.Strict.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			l := &library{}
			l.node = modulestest.Start(t, mode, []modules.Module{modules.New(contract.Contract{Module: "library", Topics: []contract.AnyTopic{joinedTopic}},
				modules.Database(migrations), modules.Isolation(sql.LevelReadCommitted),
				newGORM, newSQLX, fx.Invoke(l.populate),
				modules.Subscribe(greetingSubscriber, modules.On(joinedTopic, l.greet)))})
			test(t, l)
		})
	}
}

// publishJoined returns a function that publishes the event for a new author.
func (l *library) publishJoined(name string) func(context.Context) error {
	return func(ctx context.Context) error { return l.outbox.Publish(ctx, joinedTopic.Fact(name)) }
}

// requireJoined requires that exactly these authors were stored, and that their events were handled.
func (l *library) requireJoined(t *testing.T, names ...string) {
	t.Helper()
	l.node.AwaitEvents(t)
	var stored, greeted []string
	require.NoError(t, l.sqlx.SelectContext(t.Context(), &stored, `SELECT name FROM authors ORDER BY name`))
	require.NoError(t, l.sqlx.SelectContext(t.Context(), &greeted, `SELECT name FROM authors WHERE greeted ORDER BY name`))
	l.mu.Lock()
	defer l.mu.Unlock()
	require.Equal(t, names, stored)
	require.Equal(t, names, greeted)
	require.Equal(t, names, slices.Compact(slices.Sorted(slices.Values(l.handledNames)))) // a handler may run again
}
