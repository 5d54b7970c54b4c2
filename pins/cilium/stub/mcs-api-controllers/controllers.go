// Package controllers stands in for the one of the multi-cluster Services API,
// which the module proxy does not serve. Cilium uses one name of it.
package controllers

// DerivedServiceAnnotation is the annotation of a ServiceImport that names the
// Service made for it.
const DerivedServiceAnnotation = "multicluster.kubernetes.io/derived-service"
