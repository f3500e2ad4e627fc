// A service that stores every kind of data. Upgrade.Tests runs its steps with the builds of different releases:
//
//   UpgradeService STEP NOTES_FILE
//
// Steps.cs describes the steps. The exit code is 0 if all values are right.
using AspireRedis.UpgradeService;

if (args is not [var step, var notesFile])
{
    Console.WriteLine("usage: UpgradeService STEP NOTES_FILE");
    return 2;
}

Notes.OwnFile = notesFile;
await GuardAsync(step, step switch
{
    "rules" => Steps.PrintRulesAsync,
    "begin" => Steps.BeginAsync,
    "add" => Steps.AddAsync,
    "check" => Steps.CheckAsync,
    "share" => Steps.ShareAsync,
    _ => throw new ArgumentException($"There is no step '{step}'."),
});
return Report();
