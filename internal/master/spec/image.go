package spec

// Image is what a create from an image needs a template for. It contains a password: never store or log it.
type Image struct {
	Reference, InstanceType string
	Username, Password      string
}
