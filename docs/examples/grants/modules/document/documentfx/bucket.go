package documentfx

import (
	"context"
	"path/filepath"

	"gocloud.dev/blob"
	"gocloud.dev/blob/fileblob"
	"gocloud.dev/gcerrors"

	"holon/modules"
	"holon/modules/org"

	"grants/modules/document"
)

// Settings configures the module.
type Settings struct {
	Bucket string `yaml:"bucket" help:"URL of the store for files, which all replicas must share; empty means the folder documents in the data dir"`
}

func defaultSettings() *Settings { return &Settings{} }

// bucket is the store for files. It is open while the module runs.
type bucket struct {
	*blob.Bucket
	url, defaultDir string
}

func newBucket(settings *Settings, node modules.Node) *bucket {
	return &bucket{url: settings.Bucket, defaultDir: filepath.Join(node.DataDir, "documents")}
}

func (b *bucket) Start(ctx context.Context) (err error) {
	if b.url == "" {
		b.Bucket, err = fileblob.OpenBucket(b.defaultDir, &fileblob.Options{CreateDir: true, NoTempDir: true, DirFileMode: 0o700})
	} else {
		b.Bucket, err = blob.OpenBucket(ctx, b.url)
	}
	return err
}

func (b *bucket) Stop() { _ = b.Close() } // nothing is buffered, so nothing can be lost

// discard deletes a document's file, if there is one.
func (b *bucket) discard(ctx context.Context, d document.ID) error {
	if err := b.Delete(ctx, keyOf(ctx, d.ID)); gcerrors.Code(err) != gcerrors.NotFound {
		return err
	}
	return nil
}

// discardAll deletes the files of a foundation that is being erased. holon itself deletes its rows, events and timers.
func (b *bucket) discardAll(ctx context.Context) error {
	files, listErr := b.List(&blob.ListOptions{Prefix: keyOf(ctx, "")}).All(ctx)
	for file := range files {
		if err := b.Delete(ctx, file.Key); err != nil {
			return err
		}
	}
	return listErr()
}

// keyOf returns the key of a document's file, in a folder of the context's foundation.
func keyOf(ctx context.Context, documentID string) string {
	foundation, _ := org.Current.Of(ctx) // every route and job of the module has one
	return foundation + "/" + documentID
}
