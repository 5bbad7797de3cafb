package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/kubernetes/localvolume"
	"roost/appliance/component/volume/local"
)

const userBackup = "roost:backup"

// Storage is the place of a persistent volume's data.
type Storage string

// Places of data. Volumes of other drivers have none.
const (
	InRBD    Storage = "rbd"
	InCephFS Storage = "cephfs"
	OnHost   Storage = "local"
)

// Claim is a persistent volume with its claim, as the source or the destination of a backup.
type Claim struct {
	Namespace, Name string // name of the claim, which may be deleted; empty if the volume has never had one
	Volume          string // name of the persistent volume
	Storage         Storage
	Handle          string // ID of the volume in its driver
	Format          string // Block, or the type of its file system
	Size            int64  // bytes
	ReadOnly        bool   // the claim has the access mode ReadOnlyMany
	Host            string // node of a pod that uses it, or empty
	Pinned          string // ID of the host that has a local volume
	Definition      []byte // JSON, for [ParseClaim]

	objects claimObjects
}

// claimObjects are the objects as Kubernetes returns them. frozen: backups contain them
type claimObjects struct {
	Volume json.RawMessage `json:"persistentVolume"`
	Claim  json.RawMessage `json:"persistentVolumeClaim,omitempty"`
}

func (c *Claim) String() string { return cmp.Or(path.Join(c.Namespace, c.Name), c.Volume) }

// ParseClaim returns the claim that has a definition.
func ParseClaim(definition []byte) (*Claim, error) {
	c := &Claim{Definition: definition}
	var pv struct {
		Metadata kube.Meta
		Spec     struct {
			Capacity   kube.StorageAmount
			ClaimRef   struct{ Namespace, Name string }
			CSI        struct{ Driver, VolumeHandle, FSType string }
			VolumeMode string
			Modes      []string `json:"accessModes"`
		}
	}
	err := json.Unmarshal(definition, &c.objects)
	if err = cmp.Or(err, json.Unmarshal(c.objects.Volume, &pv)); err != nil {
		return nil, fmt.Errorf("cannot read the definition of a persistent volume: %w", err)
	}
	c.Namespace = pv.Spec.ClaimRef.Namespace
	c.Name = pv.Spec.ClaimRef.Name
	c.Volume = pv.Metadata.Name
	c.Handle = pv.Spec.CSI.VolumeHandle
	c.Format = cmp.Or(pv.Spec.CSI.FSType, "ext4")
	c.Size = pv.Spec.Capacity.Bytes()
	c.ReadOnly = slices.Contains(pv.Spec.Modes, "ReadOnlyMany")
	if pv.Spec.VolumeMode == "Block" {
		c.Format = "Block"
	}
	switch driver := pv.Spec.CSI.Driver; {
	case driver == local.Driver:
		var v localvolume.PersistentVolume
		_ = json.Unmarshal(c.objects.Volume, &v) // without a host, it counts as lost
		c.Storage = OnHost
		c.Pinned = v.Host()
	case driver == driverName:
		c.Storage = storageInCeph(c.Handle)
	}
	return c, nil
}

func storageInCeph(handle string) Storage {
	if strings.HasPrefix(handle, "cephfs.data/") {
		return InCephFS
	}
	return InRBD
}

// Rename makes a claim describe a new one, with a new volume in the same pool.
func (c *Claim) Rename(namespace, name, volume string) {
	c.Namespace = namespace
	c.Name = name
	c.Volume = volume
	c.Handle = path.Join(path.Dir(c.Handle), volume)
}

// Claims is the access of the site's control plane to the cluster's persistent volumes.
type Claims struct {
	Secrets func(context.Context) (component.Secrets, error)
}

func (c Claims) with(ctx context.Context, do func(*kube.Client) error) error {
	secrets, err := c.Secrets(ctx)
	if err != nil {
		return err
	}
	cluster, err := connectAs(userBackup, secrets, time.Now())
	if err != nil {
		return err
	}
	defer cluster.Close()
	return do(cluster)
}

// List returns the persistent volumes that are not about to be deleted.
func (c Claims) List(ctx context.Context) (all []Claim, err error) {
	err = c.with(ctx, func(client *kube.Client) error { all, err = listClaims(ctx, client); return err })
	return all, err
}

// claimUser is the part of a pod that refers to claims.
type claimUser struct {
	Metadata kube.Meta `json:"metadata"`
	Spec     struct {
		NodeName string
		Volumes  []struct {
			Name                  string
			PersistentVolumeClaim struct{ ClaimName string }
			Ephemeral             *struct{}
		}
	} `json:"spec"`
	Status struct{ Phase string } `json:"status"`
}

func listRaw(ctx context.Context, client *kube.Client, path string) (map[string]json.RawMessage, error) {
	return kube.ListByName(ctx, client, path, func(raw *json.RawMessage) kube.Meta {
		var o struct{ Metadata kube.Meta }
		_ = json.Unmarshal(*raw, &o) // the API server has encoded it
		return o.Metadata
	})
}

func listClaims(ctx context.Context, client *kube.Client) (all []Claim, err error) {
	volumes, volumesErr := listRaw(ctx, client, "/api/v1/persistentvolumes")
	claims, claimsErr := listRaw(ctx, client, "/api/v1/persistentvolumeclaims")
	pods, podsErr := kube.ListByName(ctx, client, "/api/v1/pods", func(p *claimUser) kube.Meta { return p.Metadata })
	if err := cmp.Or(volumesErr, claimsErr, podsErr); err != nil {
		return nil, err
	}
	hosts := hostsOfClaims(pods)
	for _, key := range slices.Sorted(maps.Keys(volumes)) {
		var pv struct {
			Spec struct {
				ClaimRef struct{ Namespace, Name string }
				Policy   string `json:"persistentVolumeReclaimPolicy"`
			}
			Status struct{ Phase string }
		}
		_ = json.Unmarshal(volumes[key], &pv) // ParseClaim reports it
		name := pv.Spec.ClaimRef.Namespace + "/" + pv.Spec.ClaimRef.Name
		objects := claimObjects{Volume: volumes[key]}
		if pv.Status.Phase == "Bound" {
			objects.Claim = claims[name]
		} else if pv.Status.Phase == "Released" && pv.Spec.Policy == "Delete" {
			continue
		}
		definition, _ := json.MarshalIndent(objects, "", " ") // it is JSON already
		c, err := ParseClaim(definition)
		if err != nil {
			return nil, err
		}
		if objects.Claim != nil {
			c.Host = hosts[name]
		}
		all = append(all, *c)
	}
	return all, nil
}

// hostsOfClaims returns a node for each claim that a pod uses. It prefers that of a running pod.
func hostsOfClaims(pods map[string]claimUser) map[string]string {
	hosts := map[string]string{}
	for _, p := range pods {
		for _, v := range p.Spec.Volumes {
			name := p.Metadata.Namespace + "/" + v.PersistentVolumeClaim.ClaimName
			if v.Ephemeral != nil {
				name += p.Metadata.Name + "-" + v.Name
			}
			if p.Status.Phase == "Running" || p.Status.Phase == "Pending" && hosts[name] == "" {
				hosts[name] = p.Spec.NodeName
			}
		}
	}
	return hosts
}

// ErrRefused reports that Kubernetes has refused a new claim, and has no object that refers to its volume.
var ErrRefused = errors.New("the claim is refused")

// CheckFree returns nil if Kubernetes would accept a new claim, or has accepted exactly this one.
func (c Claims) CheckFree(ctx context.Context, claim *Claim) error {
	return c.with(ctx, func(client *kube.Client) error { return createClaim(ctx, client, claim, "?dryRun=All") })
}

// Create creates a claim and its persistent volume. The driver's volume must exist, and is deleted with the claim.
func (c Claims) Create(ctx context.Context, claim *Claim) error {
	return c.with(ctx, func(client *kube.Client) error {
		if err := createClaim(ctx, client, claim, ""); err != nil {
			return err
		}
		volume, _ := claim.newObjects()
		return client.Apply(ctx, volume)
	})
}

func createClaim(ctx context.Context, client *kube.Client, c *Claim, query string) error {
	if strings.Trim(c.Namespace, ".") == "" || strings.Trim(c.Name, ".") == "" {
		return fmt.Errorf("%w: want NAMESPACE/NAME", ErrRefused)
	}
	claims := "/api/v1/namespaces/" + url.PathEscape(c.Namespace) + "/persistentvolumeclaims"
	var have struct{ Spec struct{ VolumeName string } }
	switch err := client.Get(ctx, claims+"/"+url.PathEscape(c.Name), &have); {
	case err == nil && have.Spec.VolumeName == c.Volume:
		return nil
	case err == nil:
		return fmt.Errorf("%w: %s exists already; choose another name, or use --replace", ErrRefused, c)
	case !errors.Is(err, kube.ErrNotFound):
		return err
	}
	_, claim := c.newObjects()
	body, _ := json.Marshal(claim) // it was decoded from JSON
	switch err := client.Do(ctx, http.MethodPost, claims+query, "application/json", body, nil); {
	case errors.Is(err, kube.ErrNotFound):
		return fmt.Errorf("%w: create the namespace %s first", ErrRefused, c.Namespace)
	case err != nil && !kube.IsUnavailable(err):
		return fmt.Errorf("%w: %v", ErrRefused, err)
	default:
		return err
	}
}

// savedObject is the part of a persistent volume or a claim that a new one takes.
type savedObject struct {
	Metadata struct{ Labels, Annotations map[string]string }
	Spec     kube.Object
}

// annotations omits those with which Kubernetes has recorded how it provisioned and bound the original.
func (o savedObject) annotations() kube.Object {
	kept := kube.Object{}
	for key, value := range o.Metadata.Annotations {
		domain, _, _ := strings.Cut(key, "/")
		if !slices.Contains([]string{"pv.kubernetes.io", "volume.kubernetes.io", "volume.beta.kubernetes.io"}, domain) {
			kept[key] = value
		}
	}
	return kept
}

// newObjects returns a persistent volume and a claim that are bound to each other, with the saved settings.
func (c *Claim) newObjects() (volume, claim kube.Object) {
	var savedVolume, savedClaim savedObject
	_ = json.Unmarshal(c.objects.Volume, &savedVolume) // ParseClaim has read it
	_ = json.Unmarshal(c.objects.Claim, &savedClaim)   // the volume may have had none
	size := kube.Object{"storage": formatSize(c.Size)}
	pv := kube.Object{}
	maps.Copy(pv, savedVolume.Spec)
	csi, _ := pv["csi"].(kube.Object)
	pv["csi"] = kube.Object{"driver": csi["driver"], "fsType": csi["fsType"], "volumeHandle": c.Handle}
	pv["capacity"] = size
	pv["claimRef"] = kube.Object{"namespace": c.Namespace, "name": c.Name}
	annotations := savedVolume.annotations()
	annotations["pv.kubernetes.io/provisioned-by"] = csi["driver"]
	volume = kube.Object{"apiVersion": "v1", "kind": "PersistentVolume", "spec": pv, "metadata": kube.Object{
		"name": c.Volume, "labels": savedVolume.Metadata.Labels, "annotations": annotations,
	}}
	if c.Storage == OnHost {
		pv["nodeAffinity"] = localvolume.AffinityTo(c.Pinned)
		volume["metadata"].(kube.Object)["finalizers"] = []string{localvolume.ReclaimFinalizer}
	}
	claim = kube.Object{
		"apiVersion": "v1", "kind": "PersistentVolumeClaim",
		"metadata": kube.Object{
			"namespace": c.Namespace, "name": c.Name, "labels": savedClaim.Metadata.Labels,
			"annotations": savedClaim.annotations(),
		},
		"spec": kube.Object{
			"accessModes": pv["accessModes"], "volumeMode": pv["volumeMode"], "volumeName": c.Volume,
			"storageClassName": cmp.Or(pv["storageClassName"], any("")), "resources": kube.Object{"requests": size},
		},
	}
	return volume, claim
}

func formatSize(bytes int64) string {
	if bytes%(1<<20) == 0 {
		return strconv.FormatInt(bytes>>20, 10) + "Mi"
	}
	return strconv.FormatInt(bytes, 10)
}

// LocalHosts returns the nodes that are ready and schedulable, by name.
func (c Claims) LocalHosts(ctx context.Context) (all []localvolume.Host, err error) {
	err = c.with(ctx, func(client *kube.Client) error {
		all, err = localvolume.Hosts(ctx, client)
		return err
	})
	return all, err
}

// Pin moves the persistent volume of a claim to the host [Claim.Pinned], if it exists.
func (c Claims) Pin(ctx context.Context, claim *Claim) error {
	return c.with(ctx, func(client *kube.Client) error {
		return localvolume.Pin(ctx, client, claim.Volume, claim.Pinned)
	})
}
