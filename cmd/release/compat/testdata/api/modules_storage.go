package storage

import "context"
import "holon/modules/storage/internal/disk"
import "holon/transport/formats"
import "io/fs"
import "holon/modules/storage/postgres"
import "github.com/prometheus/client_golang/prometheus"
import "log/slog"
import "database/sql"
import "time"

func Acquire(path string, owner Owner) (*Lock, error)

func AfterCommit(ctx context.Context, fn func()) error

func As[Q, R any](q *Queries[Q], convert func(Q) R) *Rows[Q, R]

func Aside(dataDir string) (name string, err error)

func AssignNewID(ctx context.Context, path string, module string, tx DBTX) (storeID string, err error)

func Bind[Q any](db *DB, prepare func(context.Context, DBTX) (Q, error)) *Queries[Q]

func BindLoose[Q any](db *DB, prepare func(context.Context, DBTX) (Q, error)) *Queries[Q]

func BindReadCommitted[Q any](db *DB, prepare func(context.Context, DBTX) (Q, error)) *Queries[Q]

type Cache[V any] struct {
	_ [0]func() // no ==
}

func (*Cache[V]) Changed(key string)
func (*Cache[V]) Get(ctx context.Context, key string, load func(ctx context.Context, key string) (V, error)) (V, error)

type Changes struct {
	At       time.Time
	Since    time.Time
	PageSize int
	Pages    uint32
	Count    int
	Closed   string
	_        [0]func() // no ==
}

func (Changes) Each(fn func(pageNumber uint32, page []byte) error) error

func Compact(ctx context.Context, dataDir string, module string) (c Compacted, err error)

type Compacted struct {
	Module string
	Before int64
	After  int64
}

func CompleteCopy(ctx context.Context, tx DBTX, module string, storeID string) error

type Contents struct {
	StoreID string
	Schema  map[string]int64
	Rows    map[string]int64
}

type CorruptError struct {
	Module string
	Path   string
	Err    error
}

func (*CorruptError) Error() string
func (*CorruptError) Unwrap() []error

type Cut struct {
	At        time.Time
	Held      time.Duration
	Snapshots []*Snapshot
}

func (*Cut) Close(ctx context.Context) error

func CutStopped(ctx context.Context, dataDir string, modules []string, use func([]*DB, *Cut) error) (err error)

type DB struct {
	_ [0]func() // no ==
}

func (*DB) Accepted()
func (*DB) Admit(ctx context.Context, usedByCluster bool) error
func (*DB) AdoptedSchema() string
func (*DB) Attach(name string, migrations fs.FS)
func (*DB) Behind(ctx context.Context, db DBTX) (bool, error)
func (*DB) Check(ctx context.Context) error
func (*DB) CheckSchema(ctx context.Context) error
func (*DB) Claim(ctx context.Context) error
func (*DB) ClearPlaced()
func (*DB) Close(ctx context.Context) error
func (*DB) Confirm(check func(context.Context) error)
func (*DB) Dir() string
func (*DB) Follow(ctx context.Context, resumeToken string) (*Follower, error)
func (*DB) Free() (int64, error)
func (*DB) LimitCache(bytes int64)
func (*DB) Module() string
func (*DB) NeedsMigration(ctx context.Context, db DBTX) (bool, error)
func (*DB) Open(ctx context.Context) error
func (*DB) Placed() bool
func (*DB) Problems() []Problem
func (*DB) Progress() string
func (*DB) RecordHome(ctx context.Context, since time.Time, uniqueToken string) error
func (*DB) Rehearse(ctx context.Context, tx DBTX) error
func (*DB) Reusable() int64
func (*DB) SetIsolation(level sql.IsolationLevel) (err error)
func (*DB) SetOwnershipCheck(check func(context.Context) error)
func (*DB) Settle(ctx context.Context, since time.Time, mark string) error
func (*DB) Shared() bool
func (*DB) SlowWrites(delay time.Duration)
func (*DB) Stats() Stats
func (*DB) StoreID() string
func (*DB) Tenure() Tenure
func (*DB) Unopened(module string) Unopened
func (*DB) Validate(ctx context.Context) error
func (*DB) Versions() (map[string]int64, error)
func (*DB) Vet(ctx context.Context) error

type DBTX interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

func Edit(ctx context.Context, path string, module string, fn func(context.Context, DBTX) error) error

var ErrChangesLost error

var ErrCorrupt error

var ErrInTransaction error

var ErrOtherProgram error

func Examine(ctx context.Context, path string, module string) (c Contents, err error)

func ExecOne(ctx context.Context, handle *sql.DB, errNotOneRow error, query string, args ...any) error

func FileOf(module string) string

type FileOwner = disk.FileOwner

func FileOwnerOf(dir string) (FileOwner, error)

const Files = 22

func Fill(ctx context.Context, dataDir string, module string, storeID string, fn func(context.Context, DBTX) error) (err error)

type Follower struct {
	_ [0]func() // no ==
}

func (*Follower) Close() error
func (*Follower) Continue(ctx context.Context, d *DB) error
func (*Follower) Pending() (bytes int64, since time.Time)

type ForeignError struct {
	Path   string
	Module string
	Owner  string
}

func (*ForeignError) Error() string

const Format = 1

func Free(dir string) (int64, error)

func Freeing(ctx context.Context) context.Context

type GrantError struct {
	Module string
	Where  string
	Grant  string
	Err    error
}

func (*GrantError) Error() string
func (*GrantError) Unwrap() error

type Handover struct {
	From   Unopened
	Tables []string
}

func (Handover) Abandon(ctx context.Context) error
func (Handover) Begin(ctx context.Context) error
func (Handover) HasBegun(ctx context.Context, db DBTX) (bool, error)
func (Handover) IsChangedBy(pending []Migration) bool
func (Handover) IsDone(ctx context.Context, receiver Unopened) (done bool, err error)
func (Handover) IsUsedBy(pending []Migration) bool

type Heir = FileOwner

func HeirOf(dir string) (FileOwner, error)

type InFileError struct {
	Module string
	Path   string
	Where  string
}

func (*InFileError) Error() string

func InTx(ctx context.Context, tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}, fn func(ctx context.Context) error) error

func IsModule(name string) bool

func IsSpill(name string) bool

func IsUnique(err error) bool

type Known[V any] = Cache[V]

type LaterSchemaError struct {
	Module string
	Part   string
	Path   string
	Has    int64
	Knows  int64
}

func (*LaterSchemaError) Error() string

type Lock = disk.Lock

func LockFile(dataDir string, module string) string

type LockedError = disk.LockedError

func Look(ctx context.Context, dataDir string, module string, fn func(context.Context, DBTX) error) error

type LostStoreError struct {
	Module  string
	Path    string
	StoreID string
	Since   time.Time
	What    string
	Journal bool
	Server  string
}

func (*LostStoreError) Error() string
func (*LostStoreError) Is(target error) bool

func MakeReplacedDir(dataDir string) (name string, err error)

const MaxOpenFiles = 22

func MayRepeat(*DB)

type Migration struct {
	Name      string
	Breaks    bool
	Decided   bool
	MayRemove bool
}

func MkdirAllSynced(dir string) error

func NetworkOf(dir string) string

func New(p Params) (*DB, error)

func NewCache[V any](db *DB, maxKeys int) *Cache[V]

func NewKnown[V any](db *DB, size int) *Cache[V]

func NewTally[T any](newValue func() T, flush func(ctx context.Context, t T) error) *Tally[T]

type NewerStoreError struct {
	Module  string
	Path    string
	Part    string
	Needs   int64
	Knows   int64
	Release string
	This    string
}

func (*NewerStoreError) Error() string

type NoSchemaError struct {
	Module   string
	Where    string
	Replaced string
	Grant    string
}

func (*NoSchemaError) Error() string

func NoteOf(module string) string

func OneRow(handle *sql.DB, errNotOneRow error) DBTX

type OtherProgramError struct {
	Module  string
	Where   string
	Schema  string
	Program string
	Others  []string
}

func (*OtherProgramError) Error() string

type OtherStoreError struct {
	Module  string
	Path    string
	StoreID string
	Known   string
	Since   time.Time
}

func (*OtherStoreError) Error() string
func (*OtherStoreError) Is(target error) bool

type Owner = disk.Owner

type Params struct {
	Module     string
	Dir        string
	Migrations fs.FS
	Node       string
	Release    string
	Log        *slog.Logger
	NewStore   bool
	Metrics    prometheus.Registerer
	Server     *Server
	Adopt      string
	Twice      bool
	Testing    bool
}

func Peek(ctx context.Context, dataDir string, module string, fn func(context.Context, DBTX) error) error

type Problem struct {
	Table  string
	Column string
	Type   string
	Effect string
	Remedy string
}

func (Problem) String() string

type Queries[Q any] struct {
	_ [0]func() // no ==
}

func (*Queries[Q]) MayRepeat() *Queries[Q]
func (*Queries[Q]) Read(ctx context.Context, fn func(ctx context.Context, q Q) error) error
func (*Queries[Q]) Within(ctx context.Context) (Q, error)
func (*Queries[Q]) Write(ctx context.Context, fn func(ctx context.Context, q Q) error) error

func ReadChanges(ctx context.Context, followers []*Follower, maxBytes int64, read func([]Changes) error) (err error)

func RecordFileOf(module string) string

func RecordServerStore(dataDir string, module string, storeID string, server string) error

func RecordStore(dataDir string, module string, storeID string) error

func RecordedStore(dataDir string, module string) (storeID string, server string, err error)

func RecordedStoreID(dataDir string, module string) (storeID string, err error)

func Remember(dataDir string, module string, storeID string) error

func RememberServer(dataDir string, module string, storeID string, server string) error

func Remembered(dataDir string, module string) (storeID string, err error)

func Renew(ctx context.Context, path string, module string, tx DBTX) (storeID string, err error)

const ReplacedPrefix = "replaced-"

func ReplacedSchema(module string, replacedDir string) string

func RestoreDir(dataDir string) string

func Restoring(dataDir string) string

type Rows[Q any, R any] struct {
	_ [0]func() // no ==
}

func (*Rows[Q, R]) Join(ctx context.Context, fn func(context.Context, R) error) error
func (*Rows[Q, R]) Update(ctx context.Context, fn func(context.Context, R) error) error
func (*Rows[Q, R]) View(ctx context.Context, fn func(context.Context, R) error) error

func SQL(db *DB) *sql.DB

type SchemaState struct {
	Schema  bool
	StoreID string
}

type Server struct {
	Database        postgres.Config
	Writers         int
	Copy            bool
	Prefix          string
	Program         string
	Joining         bool
	StopsOlderNodes bool
}

func (Server) Schema(module string) (string, error)
func (Server) SchemaStateOf(ctx context.Context, db DBTX, module string) (SchemaState, error)
func (Server) StandingOf(ctx context.Context, db DBTX, module string) (SchemaState, error)

type ServerStats struct {
	At      string
	Schema  string
	Adopted string
	Writers int
	Busy    int
	Retries int64
}

type Snapshot struct {
}

func (*Snapshot) Close(ctx context.Context) error
func (*Snapshot) Copy(ctx context.Context, path string, progress func(done int64, total int64) error) error
func (*Snapshot) Dir() string
func (*Snapshot) Module() string
func (*Snapshot) Read(ctx context.Context, fn func(context.Context, DBTX) error) error
func (*Snapshot) Size(ctx context.Context) (bytes int64, err error)

func SpillTo(ctx context.Context, dir string) error

type Standing = SchemaState

func StandingOf(ctx context.Context, db DBTX, where string, module string) (SchemaState, error)

type Stats struct {
	File    int64
	Journal int64
	Queued  int
	Free    int64
	Corrupt string
	Server  *ServerStats
}

var Suffixes [3]string

type Swap struct {
	formats.Mark
	From     string
	Modules  []string
	Replaced string
}

func SwapFile(dataDir string) string

const SwapFormat = 1

func SyncDir(dir string) error

func TakeCut(ctx context.Context, dbs []*DB) (_ *Cut, err error)

type Tally[T any] struct {
	_ [0]func() // no ==
}

func (*Tally[T]) Within(ctx context.Context) (T, error)

type Tenure struct {
	Since time.Time
	Marks []string
}

func ThisProcess(node string) Owner

func Transact(ctx context.Context, handle *sql.DB, fn func(ctx context.Context) error) error

func TransactAt(ctx context.Context, handle *sql.DB, level sql.IsolationLevel, fn func(ctx context.Context) error) error

type Trial struct {
	MaxBytes   int64
	Took       time.Duration
	Broken     []string
	Incomplete string
}

type UnfinishedCopyError struct {
	Module string
	Where  string
}

func (*UnfinishedCopyError) Error() string

type UnfinishedRestoreError struct {
	Dir string
	Swap
}

func (*UnfinishedRestoreError) Error() string

func UniqueKey(err error) string

type Unopened struct {
	Module string
}

func (Unopened) Disconnect()
func (Unopened) HasTable(ctx context.Context, db DBTX, table string) (found bool, err error)
func (Unopened) Neighbors(ctx context.Context) ([]string, error)
func (Unopened) OwnStatement(statement string) string
func (Unopened) Owner(ctx context.Context, db DBTX) (owner string, err error)
func (Unopened) Pending(ctx context.Context) ([]Migration, error)
func (Unopened) Qualify(statement string) string
func (Unopened) Read(ctx context.Context, fn func(DBTX) error) error
func (Unopened) Rename(ctx context.Context, owner string, rewrite func(DBTX) error) error
func (Unopened) SetHandedOver(tables []string)
func (Unopened) SetRelease(digest string, handovers []Handover)
func (Unopened) Tables() []string
func (Unopened) Try(ctx context.Context, t *Trial, pending []Migration, handovers []Handover) error
func (Unopened) Validate(ctx context.Context, fn func(DBTX) error) error

func View(ctx context.Context, path string, module string, fn func(context.Context, DBTX) error) error

func ViewLocked(ctx context.Context, dataDir string, module string, fn func(context.Context, DBTX) error) error

func WithCommit(ctx context.Context, statement postgres.CommitStatement) error
