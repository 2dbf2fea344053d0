// A Redis module without commands. Like every module, it refuses to be loaded twice.
int RedisModule_OnLoad(void **ctx) {
	int (*get_api)(const char *, void *) = ctx[0];
	int (*is_name_busy)(const char *);
	void (*set_attributes)(void *, const char *, int, int);
	get_api("RedisModule_IsModuleNameBusy", &is_name_busy);
	get_api("RedisModule_SetModuleAttribs", &set_attributes);
	if (is_name_busy("empty")) return 1;
	set_attributes(ctx, "empty", 1, 1);
	return 0;
}
