package fault

// Uploads of build contexts and local images.
var (
	UploadNotFound = code("upload_not_found", ClassNotFound, 0, "the server does not have the upload: it was never sent, or it has expired", "repeat the `paddock tpl build` or `paddock tpl create-from-image` command, which uploads what is missing")
	UploadTooLarge = code("upload_too_large", ClassInvalid, 0, "the upload exceeds the server's size limit", "send less, for example with a .dockerignore file, or raise templatecenter.max_upload_mib and upload_quota_mib").withStatus(413)
)
