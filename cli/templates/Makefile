# Written by `tailcar init`. `sam build` calls it for the functions that come with Tailcar, which are all but the consumers.
build-%:
	tailcar bundle @PIPELINE@ "$(ARTIFACTS_DIR)"
