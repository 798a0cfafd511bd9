package acme

import (
	"testing"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
)

func TestEphemeralStorage(t *testing.T) {
	t.Parallel()
	mounts := []*procfs.MountInfo{
		{Root: "/", MountPoint: "/", FSType: "overlay"},
		{Root: "/docker/volumes/certificates/_data", MountPoint: `/data/my\040volume`, FSType: "ext4"},
		{Root: "/", MountPoint: "/data", FSType: "tmpfs"},
		{Root: "/var/lib/kubelet/pods/7f3a/volumes/kubernetes.io~empty-dir/data", MountPoint: "/pod", FSType: "xfs"},
	}
	for dir, want := range map[string]string{"/data": "tmpfs", "/data/my volume/shop": "", "/database": "overlay", "/pod": "emptyDir"} {
		require.Equal(t, want, ephemeralMountKind(mounts, dir), dir)
	}
	require.Empty(t, ephemeralMountKind(nil, "/data"))
}
