using AspireRedis.Notifications;
using AspireRedis.ServiceDefaults;
using AspireRedis.WebDefaults;

// Uses a web host only for /health and /alive. The actual work comes from the stream.
var builder = WebApplication.CreateBuilder(args);

builder.AddServiceDefaults();
builder.AddWebDefaults();
builder.AddApplicationServices();
builder.AddRecordsAndHandlers();

var app = builder.Build();

app.UseWebDefaults();
app.MapDefaultEndpoints(Policies.Monitors);

app.RunService();

// Without this declaration, the SDK makes the class public. The tests reference several services, whose public Program classes would
// conflict.
internal sealed partial class Program;
