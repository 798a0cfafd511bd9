package backup

import "context"
import "encoding/json"
import "log/slog"
import "holon/modules/storage"
import "time"

type BadError = DamagedError

type DamagedError struct {
	Dir string
	Err error
}

func (*DamagedError) Error() string
func (*DamagedError) Unwrap() error

type ExistsError struct {
	Dir   string
	Files []string
}

func (*ExistsError) Error() string

func FindMovedStore(dataDir string, storeID string) (m Manifest, replacedDir string)

type FinishedError = PriorRestoreFinishedError

const Format = 1

type Manifest struct {
	Format     int
	Holon      string
	Node       string
	TakenAt    time.Time
	HeldMicros int64
	Stopped    bool
	Stores     []Store
	Topology   json.RawMessage
}

func (Manifest) Bytes() (n int64)
func (Manifest) Modules() []string

func MovedAway(dataDir string, storeID string) (m Manifest, replacedDir string)

type NoSpaceError struct {
	Dir      string
	Need     int64
	Free     int64
	Journals bool
}

func (*NoSpaceError) Error() string

type Params struct {
	Stores   []*storage.DB
	To       string
	Node     string
	Version  string
	Topology json.RawMessage
	Reserve  int64
	Summary  func(context.Context, storage.DBTX) (map[string]int64, error)
	Progress func(module string, done int64, total int64)
	Log      *slog.Logger
}

func Parse(text []byte) (m Manifest, err error)

type PriorRestoreFinishedError struct {
	Dir     string
	From    string
	TakenAt time.Time
	Err     error
}

func (*PriorRestoreFinishedError) Error() string
func (*PriorRestoreFinishedError) Unwrap() error

func Read(dir string) (m Manifest, err error)

func Restore(ctx context.Context, params RestoreParams) (result RestoreResult, err error)

type RestoreParams struct {
	From    string
	DataDir string
	Only    []string
	Replace bool
	Node    string
	Release string
	Prepare func(ctx context.Context, module string, tx storage.DBTX) (map[string]int64, error)
	Fetch   func(ctx context.Context, dir string) (Manifest, error)
	Placed  func(r RestoreResult, memo json.RawMessage) error
	Memo    json.RawMessage
	Log     *slog.Logger
}

type RestoreResult struct {
	Manifest Manifest
	Stores   []RestoredStore
	Replaced string
	Finished bool
}

type Restored = RestoreResult

type RestoredStore struct {
	Module   string
	StoreID  string
	Prepared map[string]int64
}

type RoomError = NoSpaceError

type Stopped = StoppedModules

type StoppedModules struct {
	DataDir string
	Modules []string
	Move    bool
}

type Store struct {
	Module  string
	File    string
	StoreID string
	Bytes   int64
	SHA256  string
	Schema  map[string]int64
	Rows    map[string]int64
	Summary map[string]int64
}

func Take(ctx context.Context, p Params) (m Manifest, err error)

func TakeStopped(ctx context.Context, p Params, s StoppedModules) (m Manifest, replacedDir string, err error)

type TargetError struct {
	Dir    string
	Reason string
	Err    error
}

func (*TargetError) Error() string
func (*TargetError) Unwrap() error

func Verify(ctx context.Context, dir string) (Manifest, error)
