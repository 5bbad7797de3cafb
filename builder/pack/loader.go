package pack

import (
	"context"
	"fmt"
	"io"
	"os"

	"roost/builder/tree"
	"roost/images"
	"roost/images/uki"
)

// signLoader signs systemd-boot, with shim attached if the release has one.
func signLoader(ctx context.Context, s stages, in Input) (File, error) {
	digest, err := digestFile(in.Loader)
	loader := File{Path: in.Loader, Digest: digest}
	if err == nil && in.Shim != nil {
		loader, err = attachShim(ctx, s, in)
	}
	if err != nil {
		return File{}, err
	}
	return sign(ctx, s, in, "signed loader", loader.Path, loader.Digest)
}

func attachShim(ctx context.Context, s stages, in Input) (File, error) {
	program, err := os.ReadFile(in.Loader)
	if err == nil {
		program, err = uki.AttachShim(program, *in.Shim)
	}
	if err != nil {
		return File{}, err
	}
	return s.one(ctx, "loader with shim", keyOf("shim 1", string(images.DigestOf(program))), func(w io.Writer) error {
		_, err := w.Write(program)
		return err
	})
}

// AddLoader returns the input with the signed loader in its tree and its declaration, so that hosts update the loader.
func AddLoader(ctx context.Context, in Input) (Input, error) {
	if err := in.addLoader(ctx); err != nil {
		return in, fmt.Errorf("cannot add the boot loader to the image: %w", err)
	}
	return in, nil
}

func (in *Input) addLoader(ctx context.Context) error {
	if err := in.check(); err != nil {
		return err
	}
	loader, err := signLoader(ctx, stages{cache: in.Cache, log: in.Log}, *in)
	if err == nil {
		err = loader.Check()
	}
	if err != nil {
		return err
	}
	f, err := os.Open(loader.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	e := tree.Entry{Path: images.LoaderPath, Type: tree.File, Mode: 0o644}
	e.Blob, e.Size, err = in.Store.Put(f)
	if err != nil {
		return err
	}
	draft := in.Tree.Draft()
	if err := draft.Put(e); err != nil {
		return err
	}
	in.Declaration.Loader = loader.Digest
	if in.Shim != nil {
		in.Declaration.Features = append(in.Declaration.Features, uki.FeatureShim)
	}
	in.Tree, err = draft.Tree()
	return err
}
