# Values with which the checks run the containers.
rootKey: {secretName: skep-root-key}
tls: {secretName: skep-tls}
backup: {claimName: backups}
