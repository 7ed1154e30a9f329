# The identity that roles for S3 and KMS trust: `node/docs/operate/roles.md`. It has no rights in Kubernetes.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: skep
  labels: {app.kubernetes.io/name: skep}
automountServiceAccountToken: false
