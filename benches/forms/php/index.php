<?php
// The application in PHP, with a connection for each request.
declare(strict_types=1);

function connect(): PDO
{
    $url = parse_url(getenv('DATABASE_URL'));
    if ($url['scheme'] === 'sqlite') {
        return new PDO("sqlite:{$url['path']}");
    }
    return new PDO("mysql:host={$url['host']};dbname=" . substr($url['path'], 1), $url['user'], $url['pass']);
}

function run(PDO $db, string $name, array $values): array
{
    $chosen = json_decode(getenv('FORM'), true)['statements'][$name];
    $statement = $db->prepare($chosen['text']);
    $statement->execute(array_map(fn ($parameter) => $values[$parameter], $chosen['parameters']));
    return $statement->fetchAll(PDO::FETCH_ASSOC);
}

$path = $_SERVER['REQUEST_URI'];
$values = json_decode(file_get_contents('php://input'), true) ?? [];
if (preg_match('#^/jars/(\d+)(.*)#', $path, $found)) {
    $values['id'] = $found[1];
    $path = "/jars/{id}$found[2]";
}
$db = connect();
$result = match ("{$_SERVER['REQUEST_METHOD']} $path") {
    'POST /jars/{id}/name' => run($db, 'save', $values + run($db, 'load', $values)[0]),
    'POST /jars/{id}/deposits' => run($db, 'deposit', $values),
    'GET /jars/{id}' => run($db, 'show', $values)[0],
    'POST /notes' => run($db, 'note', $values),
    'GET /notes' => array_column(run($db, 'notes', $values), 'text'),
    default => null,
};
http_response_code($result === null ? 404 : 200);
header('Content-Type: application/json');
echo json_encode($result);
