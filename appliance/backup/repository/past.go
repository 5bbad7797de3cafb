package repository

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kopia/kopia/repo/blob"

	"roost/appliance/spec"
)

var errNoVersions = errors.New("cannot read the earlier versions of its objects")

// connectAsOf returns the blobs of a bucket that have the backups of a time.
//
// The versions of that time are beyond an intruder's reach, so they are preferred. But once their locks have ended, a
// lifecycle rule may have expired some, while the present objects still have the backups that the retention keeps.
func connectAsOf(ctx context.Context, to *spec.S3Bucket, asOf time.Time) (blob.Storage, error) {
	past, pastErr := connectS3(ctx, to, asOf)
	if pastErr == nil {
		_, pastErr = past.GetMetadata(ctx, lockBlob)
	}
	if pastErr == nil || isUnreachable(pastErr) {
		return past, pastErr
	}
	present, err := connectS3(ctx, to, time.Time{})
	if err != nil {
		return nil, err
	}
	text, err := readBlob(ctx, present, ownerBlob)
	if isUnreachable(err) {
		return nil, err
	}
	o, _ := parseOwner(text, "")
	isIntact := len(o.Root) > 0
	wasUnlocked := errors.Is(pastErr, blob.ErrBlobNotFound)
	switch {
	case wasUnlocked && isIntact:
		return present, nil
	case wasUnlocked:
		return past, nil
	}
	if _, err := present.GetMetadata(ctx, lockBlob); isIntact && errors.Is(err, blob.ErrBlobNotFound) {
		return present, nil
	}
	return nil, fmt.Errorf("%w: %v; the bucket needs versioning, and the key the permissions s3:GetBucketVersioning, "+
		"s3:ListBucketVersions and s3:GetObjectVersion", errNoVersions, pastErr)
}

// selectAsOf omits the backups after a time, unless that is zero. It fails if none remains.
func selectAsOf(all []*Backup, asOf time.Time) ([]*Backup, error) {
	if asOf.IsZero() || len(all) == 0 {
		return all, nil
	}
	oldest := slices.MinFunc(all, func(a, b *Backup) int { return a.Time.Compare(b.Time) }).Time
	if oldest.After(asOf) {
		return nil, fmt.Errorf("none is as old as %s; the oldest is of %s, so choose a later time",
			asOf.UTC().Format(time.RFC3339), oldest.Format(time.RFC3339))
	}
	return slices.DeleteFunc(all, func(b *Backup) bool { return b.Time.After(asOf) }), nil
}
